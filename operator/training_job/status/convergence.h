#pragma once

#include <optional>
#include <string>

#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// So many failed exchanges, and no completed one, mean that links do not work. Fewer may fail
// because a member dies, or until timeouts have adapted to a slow link.
inline constexpr int64_t kFewestFailedExchanges = 5;

struct ModelsApart {
  std::string reason;  // of the condition
  std::string message;
};

// A warning if members had not met at the end of the job, or if all their exchanges have failed;
// otherwise nullopt. The warning in the job's status holds until a new leader knows better. Pure.
std::optional<ModelsApart> JudgeModelsApart(const Observed& observed);

}  // namespace grapevine::training_job
