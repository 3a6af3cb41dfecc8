#pragma once

#include <string>

#include "absl/status/status.h"
#include "cli/run/run.h"
#include "nlohmann/json.hpp"

namespace grapevine::cli {

// For a run's record: the options that `grapevine resume` repeats, besides those that change the
// job. `workers`: as many as the job has after all options.
nlohmann::json RepeatedOptions(const RunOptions& options, int workers);

// Turns the options of `grapevine resume` into those of `grapevine run --resume`: adds what the
// run's record has and `options` do not replace. Changes to the run's working folder. `run` is as
// for files::FindRun.
absl::Status PrepareResume(const std::string& run, RunOptions& options);

}  // namespace grapevine::cli
