#pragma once

#include <string>

namespace grapevine {

struct DumpOptions {
  int indent = -1;     // spaces for each level; -1 writes one line
  bool ascii = false;  // write all other characters as \u escapes
};

// A nlohmann::json or ordered_json as text. Bytes that are not UTF-8 become U+FFFD, where the
// library's own `dump` throws: use this if a string may come from outside, such as a file name or
// a program's output.
template <typename Json>
std::string DumpJson(const Json& value, DumpOptions options = {}) {
  return value.dump(options.indent, ' ', options.ascii, Json::error_handler_t::replace);
}

}  // namespace grapevine
