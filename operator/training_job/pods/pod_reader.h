#pragma once

#include <optional>
#include <string>

#include "nlohmann/json.hpp"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// An annotation of a pod: the name of its worker's container. The position does not tell which one
// it is: others may be put in front of it when the pod is created, and the kubelet sorts them by
// name.
inline constexpr char kWorkerContainerAnnotation[] = "grapevine.dev/worker-container";
// When the operator ended the pod of an unhealthy worker (RFC 3339).
inline constexpr char kReplacedAtAnnotation[] = "grapevine.dev/replaced-at";
// "true" if the operator has given the pod a preference against some nodes.
inline constexpr char kAvoidsNodesAnnotation[] = "grapevine.dev/avoids-nodes";
// "true" if the pod's exit status is no failure. Only the leader of that time has heard why.
inline constexpr char kEndedInOrderAnnotation[] = "grapevine.dev/ended-in-order";
// A label of a pod in a cluster, until its worker has the model. The disruption budget does not
// count such a pod. A readiness probe cannot say this: Kueue evicts pods that are not Ready in
// time.
inline constexpr char kStartingLabel[] = "grapevine.dev/starting";

// The activeDeadlineSeconds that the operator sets to end a pod but keep its object: see EndPod.
inline constexpr int kEndPodSeconds = 1;

// Reads a pod object. nullopt if its controller is not the job with this uid, or its labels do not
// parse.
std::optional<WorkerPod> ReadWorkerPod(const nlohmann::json& pod, const std::string& job_uid);

// Removes from a pod what ReadWorkerPod does not read, to keep the cache small.
void TrimWorkerPod(nlohmann::json& pod);

}  // namespace grapevine::training_job
