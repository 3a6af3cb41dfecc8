#pragma once

#include <optional>
#include <vector>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// How long a new leader has to find the problem of a suspect worker again. After that the worker
// counts as recovered.
inline constexpr Duration kSuspectAfterTakeover = 120s;

// The next status.unhealthyWorkers: the entries that only the last status has, then those of the
// coordinator, with their nodes. A message changes only with its entry's state and when the job
// ends (`over`), so that a changing figure causes no writes. Pure.
std::vector<api::UnhealthyWorker> ListUnhealthyWorkers(const Observed& observed, bool over);

// Names the workers that have not recovered, for the condition WorkerWarning. Pure.
struct HealthWarning {
  std::string reason;  // of the first one
  std::string message;
};
std::optional<HealthWarning> WarnOfUnhealthyWorkers(std::vector<api::UnhealthyWorker> workers);

}  // namespace grapevine::training_job
