#pragma once

#include <string>
#include <string_view>

namespace grapevine {

// `text` as one line of valid UTF-8 that cannot control a terminal, for text from another program.
// Control characters (C0, DEL and C1), line separators, bidirectional controls and invalid bytes
// are written as escapes, such as \n, \x1b and \u202e. Applying it again changes nothing.
std::string Printable(std::string_view text);

}  // namespace grapevine
