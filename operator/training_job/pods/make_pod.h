#pragma once

#include <functional>
#include <string>

#include "api/training_job.h"
#include "nlohmann/json.hpp"
#include "operator/training_job/decide.h"

namespace grapevine::training_job {

// <job>-<slot>-<incarnation>, or <job>-<group>-<slot>-<incarnation>. The name is always the same,
// so that a pod cannot be created twice.
std::string PodName(const std::string& job, const PodToCreate& pod);

// The name of the Service that gives pods DNS names: the job's name, with "job-" in front if it
// begins with a digit, since a Service's name must begin with a letter.
std::string ServiceName(const std::string& job);

// The job as controlling owner.
nlohmann::json OwnerReference(const api::TrainingJob& job);

// Why the pods of a job with a script cannot run in a cluster; empty if they can. A template
// without an image gets the one for built-in models, which has no Python. Groups with
// templateFrom are left to JudgeTemplates.
std::string WhyNoImage(const api::TrainingJobSpec& spec);

// How a worker pod is run and reaches the coordinator.
struct WorkerLaunch {
  std::string coordinator_address;  // host:port
  // The image for a template without one; empty: none is set. It runs as a user without privileges,
  // though a template's own image may need some.
  std::string image;
  // True if pods run on a cluster's nodes and have their own addresses, by which peers reach them.
  // Otherwise they share this machine and its address.
  bool pod_network = false;
  bool open_metrics = false;  // other pods may read the workers' metrics, which show their losses
  // Returns the certificates (PEM) that workers trust at the coordinator's port; called for each
  // pod. Empty: links are not encrypted, whatever jobs say.
  std::function<std::string()> trusted;
};

// Makes the pod object: its group's template, plus name, labels, the job as controlling owner, and
// the environment that the worker in the first container reads (worker/assembly/environment.h). The
// labels include the job's Kueue queue, so that each pod is admitted separately: no pod waits for
// the others, and the job is not preempted as a whole. If exchanges are encrypted, the pod gets a
// token that proves to the coordinator which job its worker belongs to. On a pod network the
// worker's metrics are at the port named "metrics". A script gets as much shared memory as the
// container may have, since its data loaders pass batches through it. A pod that must run beside
// others gets an affinity to them, unless the template has its own rules for pods on one node. Pods
// prefer the zone of the job's other pods, unless the template says otherwise or they prefer
// certain nodes. The operator's image is only scheduled on nodes that can run it. restartPolicy is
// Never: a worker that ends is replaced by another incarnation. Pure. REQUIRES: the job has the
// pod's group.
nlohmann::json MakeWorkerPod(const api::TrainingJob& job, const PodToCreate& pod,
                             const WorkerLaunch& launch);

}  // namespace grapevine::training_job
