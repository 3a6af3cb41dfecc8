#include "base/printable.h"

#include <cstdint>
#include <iterator>

#include "boost/locale/utf.hpp"
#include "fmt/format.h"

namespace grapevine {
namespace {

namespace utf = boost::locale::utf;

bool IsControlCharacter(uint32_t code) {
  const bool mark = code == 0x61c || code == 0x200e || code == 0x200f;  // of direction
  return code < 0x20 || (code >= 0x7f && code <= 0x9f) || mark ||
         (code >= 0x2028 && code <= 0x202e) ||  // separators, embeddings and overrides
         (code >= 0x2066 && code <= 0x2069);    // isolates
}

}  // namespace

std::string Printable(std::string_view text) {
  std::string line;
  line.reserve(text.size());
  while (!text.empty()) {
    auto next = text.begin();
    const utf::code_point code = utf::utf_traits<char>::decode(next, text.end());
    const bool valid = code != utf::illegal && code != utf::incomplete;
    const size_t bytes = valid ? next - text.begin() : 1;
    if (valid && !IsControlCharacter(code)) {
      line += text.substr(0, bytes);
    } else if (text.front() == '\n') {
      line += "\\n";
    } else if (bytes == 1) {
      fmt::format_to(std::back_inserter(line), "\\x{:02x}", static_cast<unsigned char>(text[0]));
    } else {
      fmt::format_to(std::back_inserter(line), "\\u{:04x}", code);
    }
    text.remove_prefix(bytes);
  }
  return line;
}

}  // namespace grapevine
