#pragma once

#include <string>

#include "fmt/core.h"

namespace grapevine::output {

// The style of standard output. Programs parse the plain style, so its lines never change.
enum class Style { kTerminal, kPlain };

// kTerminal if standard output is a terminal.
Style StyleOfStdout();

enum class Kind {
  kInfo,
  kWarning,
  kDetail,  // left out of the live view's events, because the view shows the same fact elsewhere
};

// One line of output, in both styles.
struct Message {
  std::string text;  // for a terminal and the web UI; empty: not shown there
  std::string plain;
  Kind kind = Kind::kInfo;

  // What is printed. It has no line break or other control character, since a message may quote
  // another node. A warning starts with "warning: ".
  std::string Line(Style style) const;
};

// Messages that are the same in both styles.
inline Message Info(const std::string& text) { return {text, text}; }
inline Message Warning(const std::string& text) { return {text, text, Kind::kWarning}; }

// A message of the operator, for a terminal: it says "worker" where the operator says "pod".
std::string WithoutPods(const std::string& text);

// The format strings of a message, which are checked against `Args` at compile time.
template <typename... Args>
struct MessageFormat {
  fmt::format_string<const Args&...> text;
  fmt::format_string<const Args&...> plain;
  Kind kind = Kind::kInfo;

  Message operator()(const Args&... args) const {
    return {fmt::format(text, args...), fmt::format(plain, args...), kind};
  }
};

}  // namespace grapevine::output
