#include "base/printable.h"

#include <bit>
#include <cstdint>
#include <iterator>
#include <optional>

#include "fmt/format.h"

namespace grapevine {
namespace {

struct Character {
  uint32_t code;
  size_t bytes;
};

// nullopt if `text` does not begin with valid UTF-8. REQUIRES: it is not empty.
std::optional<Character> FirstCharacter(std::string_view text) {
  constexpr uint32_t kLowestCode[] = {0x80, 0x800, 0x10000};  // with 2, 3 and 4 bytes
  const auto first = static_cast<unsigned char>(text.front());
  const auto bytes = static_cast<size_t>(std::countl_one(first));
  if (bytes == 0) return Character{first, 1};
  if (bytes == 1 || bytes > 4 || bytes > text.size()) return std::nullopt;
  uint32_t code = first & (0x7fu >> bytes);
  for (const char c : text.substr(1, bytes - 1)) {
    const auto byte = static_cast<unsigned char>(c);
    if ((byte & 0xc0) != 0x80) return std::nullopt;
    code = (code << 6) | (byte & 0x3fu);
  }
  const bool surrogate = code >= 0xd800 && code <= 0xdfff;
  if (code < kLowestCode[bytes - 2] || code > 0x10ffff || surrogate) return std::nullopt;
  return Character{code, bytes};
}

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
    const std::optional<Character> character = FirstCharacter(text);
    const size_t bytes = character ? character->bytes : 1;
    if (character && !IsControlCharacter(character->code)) {
      line += text.substr(0, bytes);
    } else if (text.front() == '\n') {
      line += "\\n";
    } else if (bytes == 1) {
      fmt::format_to(std::back_inserter(line), "\\x{:02x}", static_cast<unsigned char>(text[0]));
    } else {
      fmt::format_to(std::back_inserter(line), "\\u{:04x}", character->code);
    }
    text.remove_prefix(bytes);
  }
  return line;
}

}  // namespace grapevine
