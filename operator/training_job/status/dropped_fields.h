#pragma once

#include <string>
#include <vector>

#include "nlohmann/json.hpp"

namespace grapevine::training_job {

// The paths of the fields that `sent` has and `stored` lacks; `path` is that of both. An API server
// drops the fields that its CRD does not know, and still reports success. Pure.
std::vector<std::string> DroppedFields(const nlohmann::json& sent, const nlohmann::json& stored,
                                       const std::string& path);

}  // namespace grapevine::training_job
