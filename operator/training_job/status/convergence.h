#pragma once

#include <optional>
#include <string>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// So many failed exchanges, and no completed one, mean that links do not work. Fewer may fail
// because a member dies, or until timeouts have adapted to a slow link.
inline constexpr int64_t kFewestFailedExchanges = 5;

struct ConvergenceWarning {
  std::string reason;  // of the condition
  std::string message;
};

// The ModelsApart condition: set if the final average did not include all workers, or if all
// exchanges have failed; otherwise nullopt. A new leader keeps the condition from the job's status
// until it has newer data. Pure.
std::optional<ConvergenceWarning> CheckConvergence(const Observed& observed);

}  // namespace grapevine::training_job
