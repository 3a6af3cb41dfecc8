#include "cli/files/run_lock.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstring>
#include <fstream>
#include <string>

#include "fmt/format.h"

namespace grapevine::files {
namespace {

// Only for the message of another process, so a failure is ignored.
void WriteOwner(int fd) {
  char host[HOST_NAME_MAX + 1] = "";
  gethostname(host, HOST_NAME_MAX);
  const std::string owner = fmt::format("process {} on {}\n", getpid(), host);
  [[maybe_unused]] const bool written =
      ftruncate(fd, 0) == 0 && write(fd, owner.data(), owner.size()) > 0;
}

}  // namespace

absl::StatusOr<std::unique_ptr<RunLock>> RunLock::Acquire(const RunFolder& folder) {
  const std::string path = folder.path() + "/.lock";
  std::unique_ptr<RunLock> lock(new RunLock);
  lock->fd_ = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666);
  if (lock->fd_ >= 0 && flock(lock->fd_, LOCK_EX | LOCK_NB) == 0) {
    WriteOwner(lock->fd_);
    return lock;
  }
  if (const int error = errno; error != EWOULDBLOCK) {
    lock->status_ =
        absl::UnavailableError(fmt::format("cannot lock {}: {}", path, std::strerror(error)));
    return lock;
  }
  std::string owner;
  std::getline(std::ifstream(path), owner);
  return absl::InvalidArgumentError(fmt::format(
      "--resume: the job is still running, in {}; stop it first, or delete {} if its node is down",
      owner.empty() ? "another process" : owner, path));
}

RunLock::~RunLock() {
  if (fd_ >= 0) close(fd_);
}

}  // namespace grapevine::files
