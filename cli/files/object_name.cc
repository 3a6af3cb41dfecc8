#include "cli/files/object_name.h"

#include "absl/strings/ascii.h"

namespace grapevine::files {

std::string ToObjectName(std::string_view text, size_t max_length, std::string_view fallback) {
  std::string name;
  for (const char c : text) {
    if (name.size() == max_length) break;
    name += absl::ascii_isalnum(c) ? absl::ascii_tolower(c) : '-';
  }
  const size_t first = name.find_first_not_of('-');
  if (first == std::string::npos) return std::string(fallback);
  return name.substr(first, name.find_last_not_of('-') + 1 - first);
}

}  // namespace grapevine::files
