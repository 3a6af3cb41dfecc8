#pragma once

#include <optional>

#include "operator/coordinator/directives.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

inline constexpr double kEvaluationShare = 0.05;  // of the job's compute, at most

// Schedules the periodic tasks of a running job: checkpoints (checkpoint_policy.h), and an
// evaluation after each epoch. Evaluations go to the members round-robin and are limited by
// kEvaluationShare. Fills `directives`; returns when to reconcile again. Pure.
std::optional<Duration> SchedulePeriodicTasks(const Observed& observed,
                                              coordinator::Directives& directives);

}  // namespace grapevine::training_job
