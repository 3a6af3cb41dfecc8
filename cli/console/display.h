#pragma once

#include <deque>
#include <memory>
#include <string>

#include "base/clock.h"
#include "cli/console/run_session.h"
#include "cli/console/terminal.h"

namespace grapevine::console {

// What the user sees of a run: a screen on a terminal, plain lines elsewhere. Lives on one thread.
class Display {
 public:
  // While there is a screen, standard error goes to a file in `log_folder`, so as not to disturb
  // it. The screen names `page`, the address for a browser, and the command `join`. That has
  // a token, so it is in no plain line: these end up in logs.
  Display(const std::string& log_folder, std::string page, std::string join);

  // Call this about ten times a second: it handles keys, and draws when it is time to.
  void Show(RunSession& session, Time now);
  // Restores the terminal and prints the last events on it.
  void Close(RunSession& session);

 private:
  void TellNews(RunSession& session);

  static constexpr size_t kNewsLeft = 20;

  const std::string web_ui_;
  const std::string join_;
  std::unique_ptr<Terminal> terminal_;
  int standard_error_ = -1;  // the original one, while it is redirected
  std::deque<std::string> last_news_;
  Time drawn_{};
};

// After the run: how it ended, and where its checkpoint and its logs are.
void PrintSummary(const files::Outcome& outcome, const std::string& log_folder);

}  // namespace grapevine::console
