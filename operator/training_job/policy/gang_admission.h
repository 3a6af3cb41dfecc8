#pragma once

#include <optional>
#include <string>

#include "operator/training_job/observed.h"
#include "operator/training_job/policy/gang_queue.h"

namespace grapevine::training_job {

// One job's part in taking turns (turns.h). Both functions are pure.

// The reason of conditions and of an event.
inline constexpr char kGivingWay[] = "GivingWay";

// nullopt if the job is suspended, is ending or is over. Pods get no room if the scheduler finds no
// node, a queue does not admit them, or a quota refuses them. A job with a minimum of 1 never gives
// its pods back, nor does one that has trained and cannot save.
std::optional<Need> NeedOf(const Observed& observed);

// Why the job gives its pods back, in one sentence; empty if it does not.
std::string DescribeGivingWay(const Observed& observed);

}  // namespace grapevine::training_job
