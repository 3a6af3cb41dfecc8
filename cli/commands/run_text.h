#pragma once

#include <string>
#include <vector>

#include "cli/files/stored_run.h"
#include "nlohmann/json.hpp"

// What `grapevine list` and `grapevine show` print. Control characters in a run's texts are
// escaped, and times are local.
namespace grapevine::commands {

std::string RunTable(const std::vector<files::StoredRun>& runs);
std::string RunDetails(const files::StoredRun& run);
nlohmann::json RunJson(const files::StoredRun& run);

}  // namespace grapevine::commands
