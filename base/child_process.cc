#include "base/child_process.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "base/check.h"
#include "base/open_files.h"
#include "base/process_tree.h"
#include "fmt/format.h"

namespace grapevine {
namespace {

// In the child, which closes all descriptors above this one.
constexpr int kErrorPipe = 3;
// Tells the keeper to kill all. Not SIGTERM: a service manager sends that to every process, and
// means an orderly end.
constexpr int kEndSignal = SIGUSR2;

absl::Status ToStatus(int error, std::string_view what) {
  const std::string text = fmt::format("{}: {}", what, std::strerror(error));
  if (error == ENOENT || error == ENOTDIR) return absl::NotFoundError(text);
  if (error == EACCES || error == EPERM) return absl::PermissionDeniedError(text);
  return absl::InternalError(text);
}

// Searches PATH. This may allocate, so the child cannot do it.
std::string FindProgram(const std::string& name) {
  if (name.contains('/')) return name;
  const char* const path = std::getenv("PATH");
  std::string_view rest = path == nullptr ? "/usr/local/bin:/usr/bin:/bin" : path;
  while (!rest.empty()) {
    const size_t colon = rest.find(':');
    std::string candidate = fmt::format("{}/{}", rest.substr(0, colon), name);
    if (access(candidate.c_str(), X_OK) == 0) return candidate;
    rest = colon == std::string_view::npos ? "" : rest.substr(colon + 1);
  }
  return name;
}

std::vector<char*> Pointers(const std::vector<std::string>& strings) {
  std::vector<char*> result;
  result.reserve(strings.size() + 1);
  for (const std::string& each : strings) result.push_back(const_cast<char*>(each.c_str()));
  result.push_back(nullptr);
  return result;
}

// All that the child needs, made before the fork: after it, memory and locks of other threads may
// be in any state, so only async-signal-safe calls are allowed.
struct Prepared {
  std::string program;
  std::vector<char*> arguments;
  std::vector<char*> environment;
  const char* working_directory;
  int input;
  int output;
  int errors;
  int error_pipe;  // takes the program's pid, or 0 if there is none, and then any error number
  bool may_leave_daemons;
  pid_t parent;
};

void Tell(int pipe, int number) {
  [[maybe_unused]] const ssize_t written = write(pipe, &number, sizeof number);
}

// 0 at the end of the pipe.
int Hear(int pipe) {
  int number = 0;
  while (read(pipe, &number, sizeof number) < 0 && errno == EINTR) {
  }
  return number;
}

// Gives this process a group of its own, and asks for `signal` when its parent ends.
void TieTo(pid_t parent, int signal) {
  setpgid(0, 0);
  prctl(PR_SET_PDEATHSIG, signal);
  // The parent may have died before the line above took effect.
  if (getppid() != parent) _exit(127);
}

[[noreturn]] void RunProgram(const Prepared& prepared, pid_t keeper) {
  const auto fail = [](int pipe) {
    Tell(pipe, errno);
    _exit(127);
  };
  TieTo(keeper, SIGKILL);
  Tell(prepared.error_pipe, getpid());
  // Copies above the standard descriptors, so that the dup2 below overwrite none of them.
  const int error_pipe = fcntl(prepared.error_pipe, F_DUPFD, kErrorPipe + 1);
  const int output = fcntl(prepared.output, F_DUPFD, kErrorPipe + 1);
  const int errors = fcntl(prepared.errors, F_DUPFD, kErrorPipe + 1);
  const int input = fcntl(prepared.input, F_DUPFD, kErrorPipe + 1);
  if (error_pipe < 0 || output < 0 || errors < 0 || input < 0 || dup2(input, STDIN_FILENO) < 0 ||
      dup2(output, STDOUT_FILENO) < 0 || dup2(errors, STDERR_FILENO) < 0 ||
      dup2(error_pipe, kErrorPipe) < 0 || fcntl(kErrorPipe, F_SETFD, FD_CLOEXEC) < 0) {
    fail(prepared.error_pipe);
  }
  closefrom(kErrorPipe + 1);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  if (prepared.working_directory != nullptr && chdir(prepared.working_directory) < 0) {
    fail(kErrorPipe);
  }
  RestoreOpenFilesLimit();
  execve(prepared.program.c_str(), prepared.arguments.data(), prepared.environment.data());
  fail(kErrorPipe);
  _exit(127);
}

// Waits until a child exits. False if the keeper is told to end.
bool AwaitExit() {
  sigset_t awaited;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  sigaddset(&awaited, kEndSignal);
  return sigwaitinfo(&awaited, nullptr) != kEndSignal;
}

// Returns true when `program` has exited, and false if the keeper is told to end. Collects the
// orphans that exit meanwhile, but not the program: so its number still names its process group.
bool Keep(pid_t program) {
  while (AwaitExit()) {
    for (siginfo_t exited{};
         waitid(P_ALL, 0, &exited, WEXITED | WNOHANG | WNOWAIT) == 0 && exited.si_pid != 0;) {
      if (exited.si_pid == program) return true;
      waitpid(exited.si_pid, nullptr, 0);
    }
  }
  return false;
}

// True if the keeper has got SIGTERM too: Slurm or a service manager has sent it to every process.
// It may come a moment after the program has died of it.
bool AllGotSigterm(pid_t program) {
  siginfo_t exited{};
  waitid(P_PID, static_cast<id_t>(program), &exited, WEXITED | WNOWAIT);
  const bool died_of_it = exited.si_code == CLD_KILLED && exited.si_status == SIGTERM;
  const timespec wait{.tv_sec = 0, .tv_nsec = died_of_it ? 100'000'000 : 0};
  sigset_t sigterm;
  sigemptyset(&sigterm);
  sigaddset(&sigterm, SIGTERM);
  return sigtimedwait(&sigterm, nullptr, &wait) == SIGTERM;
}

// Returns when no child is left, or the keeper is told to end.
void AwaitOrphans() {
  for (pid_t exited = 0; (exited = waitpid(-1, nullptr, WNOHANG)) >= 0;) {
    if (exited == 0 && !AwaitExit()) return;
  }
}

// Ends this process as the one ended whose wait status is `status`.
[[noreturn]] void EndLike(int status) {
  if (WIFSIGNALED(status)) {
    prctl(PR_SET_DUMPABLE, 0);  // no second core dump
    kill(getpid(), WTERMSIG(status));
    sigset_t fatal;
    sigemptyset(&fatal);
    sigaddset(&fatal, WTERMSIG(status));
    sigprocmask(SIG_UNBLOCK, &fatal, nullptr);
  }
  _exit(WEXITSTATUS(status));
}

[[noreturn]] void RunKeeper(const Prepared& prepared) {
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, nullptr);
  for (int signal = 1; signal < NSIG; ++signal) {
    if (signal != SIGKILL && signal != SIGSTOP) std::signal(signal, SIG_DFL);
  }
  TieTo(prepared.parent, kEndSignal);
  prctl(PR_SET_NAME, "keeper");  // so that it outlives `killall -9` of its parent
  if (!prepared.may_leave_daemons) prctl(PR_SET_CHILD_SUBREAPER, 1);
  const pid_t keeper = getpid();
  const pid_t program = fork();
  if (program == 0) RunProgram(prepared, keeper);
  if (program < 0) {
    const int error = errno;
    Tell(prepared.error_pipe, 0);
    Tell(prepared.error_pipe, error);
    _exit(127);
  }
  closefrom(0);
  // A shell around a script dies of SIGTERM at once, while the script may still save a checkpoint.
  const bool orphans_go_on = Keep(program) && !prepared.may_leave_daemons && AllGotSigterm(program);
  if (!orphans_go_on) {
    kill(program, SIGKILL);  // it may not have its group yet
    kill(-program, SIGKILL);
  }
  int status = 0;
  waitpid(program, &status, 0);
  if (orphans_go_on) AwaitOrphans();
  KillChildren();
  EndLike(status);
}

}  // namespace

std::vector<std::string> OwnEnvironment() {
  std::vector<std::string> result;
  for (char** each = environ; *each != nullptr; ++each) result.emplace_back(*each);
  return result;
}

absl::Status CheckProgram(const Command& command) {
  if (command.arguments.empty()) return absl::InvalidArgumentError("the command must not be empty");
  const std::string& name = command.arguments[0];
  // An absolute path is not changed by this.
  const std::filesystem::path program =
      std::filesystem::path(command.working_directory) / FindProgram(name);
  if (access(program.c_str(), X_OK) == 0) return absl::OkStatus();
  return ToStatus(errno, name);
}

absl::StatusOr<ChildProcess> ChildProcess::Start(const Command& command, int output, int errors) {
  if (command.arguments.empty()) return absl::InvalidArgumentError("the command must not be empty");
  int error_pipe[2];
  if (pipe2(error_pipe, O_CLOEXEC) < 0) return ToStatus(errno, "pipe");
  const int input = open("/dev/null", O_RDONLY | O_CLOEXEC);
  const Prepared prepared{.program = FindProgram(command.arguments[0]),
                          .arguments = Pointers(command.arguments),
                          .environment = Pointers(command.environment),
                          .working_directory = command.working_directory.empty()
                                                   ? nullptr
                                                   : command.working_directory.c_str(),
                          .input = input,
                          .output = output,
                          .errors = errors,
                          .error_pipe = error_pipe[1],
                          .may_leave_daemons = command.may_leave_daemons,
                          .parent = getpid()};
  const pid_t keeper = fork();
  if (keeper == 0) RunKeeper(prepared);
  const int fork_error = errno;
  close(error_pipe[1]);
  close(input);
  const pid_t pid = Hear(error_pipe[0]);
  // A successful exec closes the pipe, so nothing is read; a failed one sends its error number.
  const int error = Hear(error_pipe[0]);
  close(error_pipe[0]);
  if (keeper < 0) return ToStatus(fork_error, "fork");
  if (pid != 0 && error == 0) return ChildProcess(keeper, pid);
  while (waitpid(keeper, nullptr, 0) < 0 && errno == EINTR) {
  }
  return ToStatus(error != 0 ? error : ESRCH, command.arguments[0]);
}

// By the call's number: the C library's header of 2022 declares pidfd_open without C linkage.
ChildProcess::ChildProcess(pid_t keeper, pid_t pid)
    : keeper_(keeper), pid_(pid), exit_fd_(static_cast<int>(syscall(SYS_pidfd_open, keeper, 0))) {}

ChildProcess::ChildProcess(ChildProcess&& other) noexcept
    : keeper_(std::exchange(other.keeper_, 0)),
      pid_(other.pid_),
      exit_fd_(std::exchange(other.exit_fd_, -1)),
      others_(std::move(other.others_)) {}

ChildProcess::~ChildProcess() {
  if (keeper_ != 0) {
    kill(keeper_, kEndSignal);
    Wait(0);
  }
  if (exit_fd_ >= 0) close(exit_fd_);
}

// After the keeper's exit, another process may get the program's number.
bool ChildProcess::Runs() const {
  siginfo_t exited{};
  return keeper_ != 0 &&
         waitid(P_PID, static_cast<id_t>(keeper_), &exited, WEXITED | WNOHANG | WNOWAIT) == 0 &&
         exited.si_pid == 0;
}

void ChildProcess::Signal(int signal) {
  if (!Runs()) return;
  // The group comes first: a launcher that is stopped starts nothing that the search would miss.
  kill(-pid_, signal);
  if (signal != SIGCONT) {  // the search takes milliseconds, and finds the same as for SIGSTOP
    others_ = DescendantsOf(keeper_);
    std::erase_if(others_, [this](pid_t each) { return getpgid(each) == pid_; });
  }
  for (const pid_t other : others_) kill(other, signal);
}

void ChildProcess::Terminate() {
  if (!Runs()) return;
  kill(pid_, SIGTERM);
  Signal(SIGCONT);
}

std::optional<ExitStatus> ChildProcess::TryWait() {
  return keeper_ == 0 ? std::nullopt : Wait(WNOHANG);
}

std::optional<ExitStatus> ChildProcess::Wait(int flags) {
  int status = 0;
  pid_t waited;
  do {
    waited = waitpid(keeper_, &status, flags);
  } while (waited < 0 && errno == EINTR);
  GRAPEVINE_CHECK(waited >= 0);
  if (waited == 0) return std::nullopt;
  keeper_ = 0;
  if (WIFEXITED(status)) return ExitStatus{WEXITSTATUS(status), 0};
  return ExitStatus{128 + WTERMSIG(status), WTERMSIG(status)};
}

}  // namespace grapevine
