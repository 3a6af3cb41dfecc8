#include "base/run_to_end.h"

#include <poll.h>
#include <sys/mman.h>
#include <unistd.h>

#include <csignal>
#include <optional>

#include "fmt/format.h"

namespace grapevine {
namespace {

constexpr int kPollMs = 20;  // for kernels that do not signal the exit
constexpr size_t kMostPrinted = 1 << 20;

// Collects a program's standard output or standard error. Lives for one call.
class Printed {
 public:
  Printed() : fd_(memfd_create("output", MFD_CLOEXEC)) {}
  ~Printed() {
    if (fd_ >= 0) close(fd_);
  }
  Printed(const Printed&) = delete;
  Printed& operator=(const Printed&) = delete;

  int fd() const { return fd_; }
  std::string Text() const {
    std::string text(kMostPrinted, '\0');
    const ssize_t got = pread(fd_, text.data(), text.size(), 0);
    text.resize(got > 0 ? static_cast<size_t>(got) : 0);
    return text;
  }

 private:
  const int fd_;
};

// Runs the command; OK if it ends with exit status 0.
absl::Status RunInto(const Printed& output, const Printed& errors, const Command& command,
                     Duration limit) {
  absl::StatusOr<ChildProcess> child = ChildProcess::Start(command, output.fd(), errors.fd());
  if (!child.ok()) return child.status();
  const RealClock clock;
  const Time deadline = clock.Now() + limit;
  std::optional<ExitStatus> exit;
  bool killed = false;
  while (!(exit = child->TryWait())) {
    if (!killed && clock.Now() > deadline) {
      child->Signal(SIGKILL);
      killed = true;
    }
    pollfd ended{child->exit_fd(), POLLIN, 0};
    poll(&ended, 1, kPollMs);
  }
  if (killed) {
    return absl::DeadlineExceededError(fmt::format("timed out after {:.0f} s", ToSeconds(limit)));
  }
  if (exit->code == 0) return absl::OkStatus();
  return absl::InternalError(fmt::format("exit status {}", exit->code));
}

}  // namespace

Ended RunToEnd(const Command& command, Duration limit) {
  const Printed output;
  const Printed errors;
  if (output.fd() < 0 || errors.fd() < 0) {
    return {.status = absl::InternalError("cannot allocate memory for its output")};
  }
  return {RunInto(output, errors, command, limit), output.Text(), errors.Text()};
}

}  // namespace grapevine
