#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "cli/files/run_folder.h"

namespace grapevine::files {

// Keeps a second `grapevine run` out of a job's folder. The operating system releases the lock when
// the process ends, however it ends. Immutable.
class RunLock {
 public:
  // InvalidArgument, with the other process's id and node, if the folder is locked.
  static absl::StatusOr<std::unique_ptr<RunLock>> Acquire(const RunFolder& folder);
  // Keeps other runs from choosing a name in `checkpoints`. Waits some seconds for its turn.
  static std::unique_ptr<RunLock> AcquireNames(const std::string& checkpoints);

  // kUnknown: as on a file system without locks.
  enum class State { kFree, kHeld, kUnknown };
  static State StateOf(const RunFolder& folder);

  ~RunLock();
  RunLock(const RunLock&) = delete;
  RunLock& operator=(const RunLock&) = delete;

  // Why the folder could not be locked, as on a file system without locks; Ok if it is locked.
  const absl::Status& status() const { return status_; }

 private:
  RunLock(const std::string& path, int flags, int kind, Duration patience);

  int fd_;
  int error_ = 0;
  absl::Status status_;
};

}  // namespace grapevine::files
