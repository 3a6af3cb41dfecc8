#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "cli/console/run_view.h"

namespace grapevine::console {

// Takes over the whole screen of the terminal on standard output, with ncurses, until it is
// destroyed. There can only be one at a time in a process. Lives on the thread that made it.
class Terminal {
 public:
  // Null if standard input or output is not a terminal, if ncurses does not know its type, or if
  // this process runs in the background, where taking the screen would stop it.
  static std::unique_ptr<Terminal> Open();

  ~Terminal();
  Terminal(const Terminal&) = delete;
  Terminal& operator=(const Terminal&) = delete;

  // Draws Render(view) at the window's current size.
  void Draw(const RunView& view);

  // The next key pressed, without waiting.
  std::optional<char> ReadKey();

 private:
  explicit Terminal(void* screen);
  void* const screen_;  // ncurses' SCREEN*
};

}  // namespace grapevine::console
