#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/communication_graph.h"
#include "operator/controller/api_client.h"
#include "operator/controller/object_store.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/pods/make_pod.h"

namespace grapevine::training_job {

using controller::kPods;
extern const controller::Resource kTrainingJobs;
extern const controller::Resource kCommunicationGraphs;
extern const controller::Resource kNodes;

// The result of CreatePods, which creates the pods in parallel. It starts with batches of 1, 2, 4
// and 8, so that a server that refuses them gets few requests, and then creates the rest,
// kMostAtOnce at a time. After a failure it starts no further batch or pod. A taken name does not
// count as a failure.
struct CreatedPods {
  std::vector<PodToCreate> made;       // exist now, also if the job already had them
  std::vector<PodToCreate> strangers;  // someone else's pod has the name
  absl::Status status;  // the first failure; Aborted if a pod with the name is being deleted
};
CreatedPods CreatePods(controller::ApiClient& client, const api::TrainingJob& job,
                       const std::vector<PodToCreate>& pods, const WorkerLaunch& launch);

inline constexpr size_t kMostAtOnce = 16;

// Succeeds if the pod is already gone, or was replaced by another of the same name.
absl::Status DeletePod(controller::ApiClient& client, const std::string& name_space,
                       const PodToDelete& pod);

// Succeeds if the pod is gone.
absl::Status PatchPod(controller::ApiClient& client, const std::string& name_space,
                      const PodToPatch& pod);

// Ends all containers of a pod by a deadline in the past, but keeps the pod and its logs.
absl::Status EndPod(controller::ApiClient& client, const std::string& name_space,
                    const PodToDelete& pod);
// The same for a pod whose worker still runs. It then counts as deleted, however it exits.
absl::Status EndReplacedPod(controller::ApiClient& client, const std::string& name_space,
                            const PodToDelete& pod, api::WallTime now);

// Writes the status of `job`, and returns its DroppedFields. Aborted if `job` is not the newest
// version.
absl::StatusOr<std::vector<std::string>> WriteStatus(controller::ApiClient& client,
                                                     const controller::Object& job,
                                                     const api::TrainingJobStatus& status);

// Makes the job's CommunicationGraph, or updates its status; `seen` is the cached one, or null.
// Aborted if an earlier job of this name has left one, which it deletes if it has no owner.
absl::Status WriteGraph(controller::ApiClient& client, const api::TrainingJob& job,
                        api::CommunicationGraph graph, const controller::Object& seen);

}  // namespace grapevine::training_job
