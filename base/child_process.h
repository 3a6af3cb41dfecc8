#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grapevine {

struct Command {
  std::vector<std::string> arguments;    // the program first; no shell
  std::vector<std::string> environment;  // NAME=value, all of it
  std::string working_directory;         // empty: the parent's
  bool may_leave_daemons = false;        // processes that leave its group may outlive it
};

// The environment of this process, as Command has it.
std::vector<std::string> OwnEnvironment();

// NotFound or PermissionDenied, with the program's name, if it cannot be run.
absl::Status CheckProgram(const Command& command);

struct ExitStatus {
  int code = 0;    // 128 + signal when a signal ended it
  int signal = 0;  // 0 when it ended by itself
};

// A running program. It has a process group of its own, so that Ctrl-C in the terminal does not
// reach it, default signal handling, and no open files except /dev/null as input and the given ones
// for output and errors. As in a container, no process that it starts outlives it: its parent is a
// keeper process, which inherits orphans and kills them at the end. All are killed when the thread
// that started it ends, for whatever reason: start it from a thread that lives long enough.
// Thread-compatible.
class ChildProcess {
 public:
  // The caller keeps `output`. Returns once the program runs. NotFound, PermissionDenied or
  // Internal if it cannot be started.
  static absl::StatusOr<ChildProcess> Start(const Command& command, int output) {
    return Start(command, output, output);
  }
  // The same, with `errors` for standard error.
  static absl::StatusOr<ChildProcess> Start(const Command& command, int output, int errors);

  ChildProcess(ChildProcess&& other) noexcept;
  ChildProcess& operator=(ChildProcess&&) = delete;
  // REQUIRES: TryWait has returned the exit. If a bug elsewhere breaks this, kills the program and
  // waits for it.
  ~ChildProcess();

  pid_t pid() const { return pid_; }
  // Readable once it has exited; -1 if the kernel does not support this: then call TryWait
  // regularly.
  int exit_fd() const { return exit_fd_; }

  // Signals the program and all its descendants, also those in other sessions. Does nothing once it
  // has exited.
  void Signal(int signal);
  // Asks it to end. Sends SIGTERM only to the program, which takes care of its own children, and
  // SIGCONT to all, since a stopped process would not react.
  void Terminate();
  // Returns the exit once, when its descendants are gone too; nullopt until then. No other code may
  // wait for the keeper.
  std::optional<ExitStatus> TryWait();

 private:
  ChildProcess(pid_t keeper, pid_t pid);

  bool Runs() const;
  std::optional<ExitStatus> Wait(int flags);

  pid_t keeper_;  // 0 once waited for
  pid_t pid_;
  int exit_fd_;
  std::vector<pid_t> others_;  // outside the program's group, as found for the last signal
};

}  // namespace grapevine
