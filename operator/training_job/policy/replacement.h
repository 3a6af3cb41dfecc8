#pragma once

#include <optional>
#include <string>
#include <vector>

#include "operator/training_job/decide.h"

// Replaces the pods of unhealthy workers when the coordinator asks for it. A replacement is first
// written to the job's status, together with its count in `restarts`, and only then is the pod
// ended. So a new leader neither forgets it nor counts it again. All functions are pure.
namespace grapevine::training_job {

// For a replaced pod to end: twice the default grace period.
inline constexpr Duration kEndLimit = 60s;

// One entry for each pod that is replaced or was, from the status and the coordinator; oldest
// first. No new pod may get the name of one of these.
std::vector<api::UnhealthyWorker> Replacements(const Observed& observed);

// Those of active pods that the job's status does not have yet, as many as it has room for.
std::vector<api::UnhealthyWorker> NewReplacements(const Observed& observed);

// Makes sure that `status` has those of active pods.
void RecordReplacements(const Observed& observed, api::TrainingJobStatus& status);

// The active pods whose replacement the job's status has.
std::vector<PodToDelete> PodsToReplace(const Observed& observed);

// Adds the replaced pods that have not ended within kEndLimit, since only a deletion can shorten
// their grace period. Returns when to look again.
std::optional<Duration> DeleteOverduePods(const Observed& observed,
                                          std::vector<PodToDelete>& remove);

// "unhealthy (Stalled): no progress for 60 s"
std::string CauseOfReplacement(const api::UnhealthyWorker& worker);

}  // namespace grapevine::training_job
