#include "cli/output/message_format.h"

#include <unistd.h>

namespace grapevine::output {

Style StyleOfStdout() { return isatty(STDOUT_FILENO) != 0 ? Style::kTerminal : Style::kPlain; }

std::string Message::Line(Style style) const {
  return (kind == Kind::kWarning ? "warning: " : "") + (style == Style::kTerminal ? text : plain);
}

}  // namespace grapevine::output
