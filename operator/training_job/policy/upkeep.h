#pragma once

#include <optional>

#include "operator/coordinator/directives.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

inline constexpr double kEvaluationShare = 0.05;  // of the job's compute, at most

// Regular tasks while a job trains: an evaluation after each data epoch, by the members in turn and
// within kEvaluationShare, and checkpoints (saving.h). Fills directives; returns when to look
// again. Pure.
std::optional<Duration> Maintain(const Observed& observed, coordinator::Directives& directives);

}  // namespace grapevine::training_job
