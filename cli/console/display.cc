#include "cli/console/display.h"

#include <fcntl.h>
#include <unistd.h>

#include <utility>

#include "cli/console/run_view.h"
#include "cli/output/line_buffer.h"
#include "cli/output/output_queue.h"

namespace grapevine::console {
namespace {

constexpr Duration kDrawEvery = 250ms;   // the screen
constexpr Duration kProgressEvery = 5s;  // the line without a terminal

}  // namespace

Display::Display(const std::string& log_folder, std::string web_ui, std::string join_command,
                 output::ScriptOutput* scripts, output::LogFile* copy)
    : web_ui_(std::move(web_ui)),
      join_command_(std::move(join_command)),
      scripts_(scripts),
      copy_(copy),
      printer_(scripts != nullptr && output::TerminalColumns() > 0),
      terminal_(scripts == nullptr ? Terminal::Open() : nullptr) {
  if (terminal_ == nullptr && !printer_.has_status()) return;
  const std::string path = log_folder + "/grapevine.log";
  const int log = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (log < 0) {
    terminal_.reset();
    printer_.Close();
    return;
  }
  standard_error_ = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  dup2(log, STDERR_FILENO);
  close(log);
}

void Display::Show(RunSession& session, Time now) {
  if (terminal_ != nullptr) {
    PrintMessages(session);
    for (const char key : terminal_->TakeKeys()) session.OnTerminalKey(key, now);
    if (output::IsBusy()) return;
    output::Post([terminal = terminal_] { terminal->ReadKeys(); });
    if (now - drawn_ >= kDrawEvery) {
      output::Post([terminal = terminal_, view = ViewOf(session, now)] { terminal->Draw(view); });
      drawn_ = now;
    }
    return;
  }
  while (const auto key = printer_.ReadKey()) session.OnTerminalKey(*key, now);
  if (output::IsBusy()) return;
  // First, so that a traceback comes before the message about its worker's failure.
  if (scripts_ != nullptr) PrintScriptLines(scripts_->Poll(session.chief(), now));
  PrintMessages(session);
  if (scripts_ != nullptr) {
    printer_.Draw(scripts_->Unfinished(), StatusLines(ViewOf(session, now)), now);
  }
  if (!printer_.has_status() && now - drawn_ >= kProgressEvery) {
    printer_.PrintMessage(ProgressLine(session.View(now)).Line(style_));
    drawn_ = now;
  }
}

void Display::Close(RunSession& session, Time now) {
  if (scripts_ != nullptr) PrintScriptLines(scripts_->Finish(session.chief(), now));
  PrintMessages(session);
  printer_.Close();
  output::Post([terminal = std::move(terminal_), original = standard_error_]() mutable {
    terminal.reset();
    if (original < 0) return;
    dup2(original, STDERR_FILENO);
    close(original);
  });
  for (const std::string& line : last_lines_) printer_.PrintMessage(line);
}

void Display::PrintScriptLines(const std::vector<std::string>& lines) {
  printer_.PrintScriptLines(lines);
  std::string text;
  for (const std::string& line : lines) text += output::WithoutEscapes(line) + "\n";
  if (!text.empty()) copy_->Append(text);
}

void Display::PrintMessages(RunSession& session) {
  for (const std::string& line : session.TakeLines(style_, !printer_.has_status())) {
    if (terminal_ == nullptr) {
      printer_.PrintMessage(line);
      continue;
    }
    last_lines_.push_back(line);
    if (last_lines_.size() > kLinesKept) last_lines_.pop_front();
  }
}

RunView Display::ViewOf(const RunSession& session, Time now) const {
  RunView view = session.View(now);
  view.web_ui = web_ui_;
  view.join_command = join_command_;
  return view;
}

}  // namespace grapevine::console
