#include "cli/files/run_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <string>
#include <thread>

#include "base/host_name.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

constexpr Duration kLockTurn = 5ms;
constexpr Duration kProbePatience = 200ms;  // StateOf holds the lock for a moment
constexpr Duration kNamesPatience = 10s;

// Only for the message of another process, so a failure is ignored.
void WriteOwner(int fd) {
  const std::string owner = fmt::format("process {} on {}\n", getpid(), HostName());
  [[maybe_unused]] const bool written =
      ftruncate(fd, 0) == 0 && write(fd, owner.data(), owner.size()) > 0;
}

}  // namespace

RunLock::RunLock(const std::string& path, int flags, int kind, Duration patience)
    : fd_(open(path.c_str(), flags | O_CLOEXEC | O_NONBLOCK, 0666)) {
  for (; fd_ < 0 || flock(fd_, kind | LOCK_NB) != 0; patience -= kLockTurn) {
    if (const int error = errno; error != EWOULDBLOCK || patience <= 0s) {
      error_ = error;
      status_ =
          absl::UnavailableError(fmt::format("cannot lock {}: {}", path, std::strerror(error)));
      return;
    }
    std::this_thread::sleep_for(kLockTurn);
  }
}

absl::StatusOr<std::unique_ptr<RunLock>> RunLock::Acquire(const RunFolder& folder) {
  const std::string path = folder.lock_file();
  std::unique_ptr<RunLock> lock(new RunLock(path, O_RDWR | O_CREAT, LOCK_EX, kProbePatience));
  if (lock->error_ == 0) WriteOwner(lock->fd_);
  if (lock->error_ != EWOULDBLOCK) return lock;
  std::string owner;
  std::getline(std::ifstream(path), owner);
  return absl::InvalidArgumentError(fmt::format(
      "the job is still running, in {}; stop it first, or delete {} if its node is down",
      owner.empty() ? "another process" : owner, path));
}

std::unique_ptr<RunLock> RunLock::AcquireNames(const std::string& checkpoints) {
  return std::unique_ptr<RunLock>(new RunLock(checkpoints, O_RDONLY, LOCK_EX, kNamesPatience));
}

RunLock::State RunLock::StateOf(const RunFolder& folder) {
  const RunLock probe(folder.lock_file(), O_RDONLY, LOCK_SH, 0s);
  if (probe.error_ == EWOULDBLOCK) return State::kHeld;
  return probe.error_ == 0 || probe.error_ == ENOENT ? State::kFree : State::kUnknown;
}

RunLock::~RunLock() {
  if (fd_ >= 0) close(fd_);
}

}  // namespace grapevine::files
