#include "cli/local/pod_terminal.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include <array>
#include <cstdlib>

namespace grapevine::local {
namespace {

constexpr size_t kMostCopied = 256 << 10;  // more than a pseudo-terminal buffers
constexpr int kRows = 24;

}  // namespace

std::unique_ptr<PodTerminal> PodTerminal::Open(int log, int columns) {
  std::unique_ptr<PodTerminal> terminal(new PodTerminal);
  const int reader = terminal->reader_ = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC | O_NONBLOCK);
  std::array<char, 64> name{};
  if (reader < 0 || unlockpt(reader) != 0 || ptsname_r(reader, name.data(), name.size()) != 0) {
    return nullptr;
  }
  terminal->output_ = open(name.data(), O_WRONLY | O_NOCTTY | O_CLOEXEC);
  terminal->log_ = fcntl(log, F_DUPFD_CLOEXEC, 0);
  termios settings{};
  if (terminal->log_ < 0 || tcgetattr(terminal->output_, &settings) != 0) return nullptr;
  settings.c_oflag &= ~static_cast<tcflag_t>(OPOST);  // which would turn "\n" into "\r\n"
  tcsetattr(terminal->output_, TCSANOW, &settings);
  const winsize size{.ws_row = kRows, .ws_col = static_cast<unsigned short>(columns)};
  ioctl(reader, TIOCSWINSZ, &size);
  return terminal;
}

PodTerminal::~PodTerminal() {
  if (log_ >= 0) Copy();
  for (const int fd : {reader_, output_, log_}) {
    if (fd >= 0) close(fd);
  }
}

void PodTerminal::Copy() {
  std::array<char, 4096> buffer;
  for (size_t copied = 0; copied < kMostCopied;) {
    const ssize_t got = read(reader_, buffer.data(), buffer.size());
    if (got <= 0) return;
    // If the disk is full, the output is dropped and the process goes on.
    [[maybe_unused]] const ssize_t written = write(log_, buffer.data(), static_cast<size_t>(got));
    copied += static_cast<size_t>(got);
  }
}

}  // namespace grapevine::local
