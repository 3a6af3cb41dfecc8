#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"

// The commands for runs that `grapevine run` has started; their --help explains each. They print
// their results. `run` is as for files::FindRun, and in Delete as for files::FindExactRun.
namespace grapevine::commands {

absl::Status List(const std::string& checkpoints, bool as_json);
absl::Status Show(const std::string& run, bool as_json);
absl::Status Logs(const std::string& run, bool follow);
absl::Status Scale(const std::string& run, int workers);
absl::Status Stop(const std::string& run);
// Replaces this process by `worker`, the program that reads checkpoints.
absl::Status Export(const std::string& run, const std::string& file, const std::string& worker);
absl::Status Delete(const std::vector<std::string>& runs, bool confirmed);

}  // namespace grapevine::commands
