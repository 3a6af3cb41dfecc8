#pragma once

#include <optional>
#include <vector>

#include "api/training_job.h"
#include "operator/training_job/observed.h"

namespace grapevine::cli {

// The condition Failed, if a pod has failed in each slot and the job has at least `replicas` slots.
// `grapevine run` then ends without waiting for replacements, which would fail in the same way.
// REQUIRES: no worker has been ready yet. Pure.
std::optional<api::Condition> FailedStart(const std::vector<training_job::WorkerPod>& pods,
                                          int replicas);

}  // namespace grapevine::cli
