#include "cli/output/message_format.h"

#include <unistd.h>

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/printable.h"

namespace grapevine::output {

Style StyleOfStdout() { return isatty(STDOUT_FILENO) != 0 ? Style::kTerminal : Style::kPlain; }

std::string Message::Line(Style style) const {
  return (kind == Kind::kWarning ? "warning: " : "") +
         Printable(style == Style::kTerminal ? text : plain);
}

std::string WithoutPods(const std::string& text) {
  // What follows may quote a script.
  const size_t end = std::min({text.find("last failure: "), text.find("failed: "), text.size()});
  std::string own = " " + text.substr(0, end);
  for (const auto& [from, to] :
       {std::pair<std::string_view, std::string_view>{" its pod ", " its process "},
        {" pod ", " worker "},
        {" pods ", " workers "}}) {
    for (size_t at = 0; (at = own.find(from, at)) != std::string::npos;)
      own.replace(at, from.size(), to);
  }
  return own.substr(1) + text.substr(end);
}

}  // namespace grapevine::output
