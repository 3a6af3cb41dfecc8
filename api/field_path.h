#pragma once

#include <string_view>

#include "absl/status/statusor.h"
#include "nlohmann/json.hpp"

namespace grapevine::api {

// Finds the field of a job's `spec` that a path of --set names, and adds it as null if it is
// missing. Dots separate the keys, and `\.` is a dot within a key. `list[0]` and `list.0` name an
// entry of a list; the index after the last entry adds one. InvalidArgument if a key is empty, or
// the path does not fit what `spec` has.
absl::StatusOr<nlohmann::json*> FieldAt(nlohmann::json& spec, std::string_view path);

}  // namespace grapevine::api
