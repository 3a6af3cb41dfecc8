#include "cli/console/display.h"

#include <fcntl.h>
#include <unistd.h>

#include <cstdio>
#include <utility>

#include "cli/console/run_view.h"
#include "fmt/format.h"

namespace grapevine::console {
namespace {

constexpr Duration kDrawEvery = 250ms;   // the screen
constexpr Duration kProgressEvery = 5s;  // the line without a terminal

}  // namespace

Display::Display(const std::string& log_folder, std::string web_ui, std::string join_command)
    : web_ui_(std::move(web_ui)),
      join_command_(std::move(join_command)),
      terminal_(Terminal::Open()) {
  if (terminal_ == nullptr) return;
  const std::string path = log_folder + "/grapevine.log";
  const int log = open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  if (log < 0) {
    terminal_.reset();
    return;
  }
  standard_error_ = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
  dup2(log, STDERR_FILENO);
  close(log);
}

void Display::Show(RunSession& session, Time now) {
  PrintMessages(session);
  if (terminal_ != nullptr) {
    while (const auto key = terminal_->ReadKey()) session.OnKey(*key, now);
    if (now - drawn_ >= kDrawEvery) {
      RunView view = session.View(now);
      view.web_ui = web_ui_;
      view.join_command = join_command_;
      terminal_->Draw(view);
      drawn_ = now;
    }
    return;
  }
  if (now - drawn_ >= kProgressEvery) {
    fmt::print("{}\n", ProgressLine(session.View(now)).Line(style_));
    drawn_ = now;
  }
  std::fflush(stdout);
}

void Display::Close(RunSession& session) {
  PrintMessages(session);
  terminal_.reset();
  if (standard_error_ >= 0) {
    dup2(standard_error_, STDERR_FILENO);
    close(standard_error_);
  }
  for (const std::string& line : last_lines_) fmt::print("{}\n", line);
}

void Display::PrintMessages(RunSession& session) {
  for (const std::string& line : session.TakeLines(style_)) {
    if (terminal_ == nullptr) {
      fmt::print("{}\n", line);
      continue;
    }
    last_lines_.push_back(line);
    if (last_lines_.size() > kLinesKept) last_lines_.pop_front();
  }
}

}  // namespace grapevine::console
