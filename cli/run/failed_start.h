#pragma once

#include <optional>
#include <vector>

#include "api/training_job.h"
#include "operator/training_job/observed.h"

namespace grapevine::cli {

// The condition Failed, if the job has at least `replicas` slots, a pod has failed in each, and a
// second one in any of them. A single failure may be temporary, such as that of a download.
// `grapevine run` then ends without waiting for the other replacements.
// REQUIRES: no worker has been ready yet. Pure.
std::optional<api::Condition> FailedStart(const std::vector<training_job::WorkerPod>& pods,
                                          int replicas);

}  // namespace grapevine::cli
