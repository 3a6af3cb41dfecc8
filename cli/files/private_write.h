#pragma once

#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace grapevine::files {

// By its mode; also true if that is unknown.
bool OthersCanRead(const std::string& file);

// Replaces `file` at once by one that only this user can read, unless its file system ignores
// modes, as mounted buckets do. Makes its folders. Unavailable if it fails.
absl::Status WritePrivately(const std::string& file, std::string_view text);

// The same, but on such a file system it writes nothing and returns PermissionDenied.
absl::Status WriteSecret(const std::string& file, std::string_view text);

}  // namespace grapevine::files
