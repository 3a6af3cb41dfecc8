#pragma once

#include <cstdint>
#include <optional>

#include "absl/status/status.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

inline constexpr Duration kRefusedPause = 30s;  // time to fix the cause

// True if the server refused to create an object because it is invalid, a policy or a quota forbids
// it, or its name is taken. An immediate retry would fail too.
bool IsRefusal(const absl::Status& created);

// The pause after the API server has refused a group's pods: the job is reconciled much more often,
// and would try again each time. A changed spec ends the pause. Thread-compatible.
class CreationPause {
 public:
  // Begins the pause if `created`, the result of an attempt, is a refusal. Returns whether it is.
  bool Begin(const absl::Status& created, int64_t generation, Time now);
  // The refusal, as long as the pause lasts.
  std::optional<Refusal> At(int64_t generation, Time now) const;

 private:
  Refusal refusal_;  // `left` is set by At
  int64_t generation_ = 0;
  Time end_{};
};

}  // namespace grapevine::training_job
