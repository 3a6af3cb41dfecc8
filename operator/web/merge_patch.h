#pragma once

#include "nlohmann/json.hpp"

namespace grapevine::web {

// The smallest RFC 7396 merge patch that makes `to` of `from`; an empty object if they are equal.
// REQUIRES: both are objects, and no object in `to` has a member that is null.
nlohmann::json MergePatch(const nlohmann::json& from, const nlohmann::json& to);

}  // namespace grapevine::web
