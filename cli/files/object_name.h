#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace grapevine::files {

// Turns UTF-8 text into a name that Kubernetes accepts: at most `max_length` lower-case letters,
// digits and inner dashes. Returns `fallback` if nothing is left.
std::string ToObjectName(std::string_view text, size_t max_length, std::string_view fallback);

}  // namespace grapevine::files
