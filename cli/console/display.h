#pragma once

#include <deque>
#include <memory>
#include <string>

#include "base/clock.h"
#include "cli/console/run_session.h"
#include "cli/console/terminal.h"
#include "cli/output/log_file.h"
#include "cli/output/printer.h"
#include "cli/output/script_output.h"

namespace grapevine::console {

// Shows a job. On a terminal, that is a live view: a status below the scripts' output, or a whole
// screen if there is no such output. Otherwise it is lines. Never blocks: while nobody reads the
// output, the scripts' output waits in their logs. Lives on one thread.
class Display {
 public:
  // During the live view, standard error goes to a file in `log_folder`. Only the live view shows
  // `web_ui` and `join_command`: they contain tokens, and printed lines end up in logs.
  // `scripts` may be null. `copy` gets the lines of the scripts. Both must outlive the display.
  Display(const std::string& log_folder, std::string web_ui, std::string join_command,
          output::ScriptOutput* scripts, output::LogFile* copy);

  // Call this about ten times a second: it handles keys, and draws when it is time to.
  void Show(RunSession& session, Time now);
  // Restores the terminal and prints the last events on it.
  void Close(RunSession& session, Time now);

 private:
  void PrintScriptLines(const std::vector<std::string>& lines);
  void PrintMessages(RunSession& session);
  RunView ViewOf(const RunSession& session, Time now) const;

  static constexpr size_t kLinesKept = 20;

  const std::string web_ui_;
  const std::string join_command_;
  const output::Style style_ = output::StyleOfStdout();
  output::ScriptOutput* const scripts_;
  output::LogFile* const copy_;
  output::Printer printer_;
  std::shared_ptr<Terminal> terminal_;  // the whole screen; the output queue draws it
  int standard_error_ = -1;             // the original one, while it is redirected
  std::deque<std::string> last_lines_;
  Time drawn_{};
};

}  // namespace grapevine::console
