#pragma once

#include <optional>
#include <vector>

#include "operator/training_job/decide.h"
#include "operator/training_job/policy/completion.h"

namespace grapevine::training_job {

// What the status needs to know about a decision.
struct Standing {
  size_t members = 0;  // once the decision is carried out
  size_t edges = 0;
  uint64_t epoch = 0;
  bool returning = false;  // members of an earlier leader are awaited
  bool suspended = false;
  std::optional<Ending> ending;
  Failures failures;
};

// Fills decision.status from the old status and what is known now, and adds events for the
// conditions that became true. Pure.
void FillStatus(const Observed& observed, const Standing& standing, Decision& decision);

// Updates the pod counts of a job that is over, whose pods disappear one after the other. Pure.
void CountPods(const Observed& observed, api::TrainingJobStatus& status);

// Marks a job with an invalid spec as Failed, with reason InvalidSpec and all violations (at most
// kMaxMessage bytes). Returns the event for it. Pure.
JobEvent FailAsInvalid(std::string violations, int64_t generation, api::WallTime now,
                       api::TrainingJobStatus& status);

inline constexpr size_t kMaxMessage = 4096;  // bytes per condition; the API allows eight times that

bool IsOver(const api::TrainingJobStatus& status);  // Succeeded or Failed, which are final

}  // namespace grapevine::training_job
