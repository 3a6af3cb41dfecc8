#pragma once

#include <optional>
#include <string>

#include "operator/training_job/observed.h"
#include "operator/training_job/policy/gang_queue.h"

namespace grapevine::training_job {

// Gang admission for one job: its input to the GangQueue, and the message if it has to give way.
// Both functions are pure.

// The reason of conditions and of an event.
inline constexpr char kGivingWay[] = "GivingWay";

// nullopt if the job is suspended, is ending or is over. Pods lack capacity if the scheduler finds
// no node, a queue does not admit them, or a quota refuses them. A job never gives way if its
// minimum is 1, or if it has trained and cannot write a checkpoint.
std::optional<GangDemand> GangDemandOf(const Observed& observed);

// Why the job releases its pods, in one sentence; empty if it does not.
std::string DescribeGivingWay(const Observed& observed);

}  // namespace grapevine::training_job
