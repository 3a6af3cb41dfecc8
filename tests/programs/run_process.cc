#include "tests/programs/run_process.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <string_view>
#include <utility>

#include "gtest/gtest.h"
#include "tests/eventually.h"
#include "tests/process_state.h"
#include "tests/read_file.h"

namespace grapevine::programs {
namespace {

constexpr Duration kTurn = 20ms;
constexpr Duration kWaitLimit = 100s;

// The epoch in the last line of progress; 0 before the first.
double EpochIn(const std::string& output) {
  constexpr std::string_view kLabel = "%  data epoch ";
  const size_t at = output.rfind(kLabel);
  return at == std::string::npos ? 0 : std::strtod(output.c_str() + at + kLabel.size(), nullptr);
}

}  // namespace

RunProcess::RunProcess(std::vector<std::string> arguments) {
  std::string pattern = testing::TempDir() + "/grapevine_run_XXXXXX";
  folder_ = mkdtemp(pattern.data());
  if (!std::ranges::contains(arguments, "--report")) {
    arguments.insert(arguments.begin(), {"--report", folder_ / "report.json"});
  }
  arguments.insert(arguments.begin(),
                   {GRAPEVINE_BINARY, "run", "--set", "checkpoint.path=" + checkpoints()});
  std::vector<char*> argv;
  argv.reserve(arguments.size());
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  const std::string log = folder_ / "output";
  pid_ = fork();
  if (pid_ == 0) {
    const int output = open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600);
    const int input = open("/dev/null", O_RDONLY);
    dup2(input, STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    execv(argv[0], argv.data());
    _exit(127);
  }
}

RunProcess::~RunProcess() {
  if (!ended_) {
    kill(pid_, SIGKILL);
    waitpid(pid_, nullptr, 0);
  }
  std::error_code ignored;
  std::filesystem::remove_all(folder_, ignored);
}

int RunProcess::Wait() {
  int status = 0;
  const auto has_ended = [&] { return waitpid(pid_, &status, WNOHANG) != 0; };
  for (double epoch = EpochIn(Output()); !Eventually(has_ended, kWaitLimit, kTurn);) {
    const double before = std::exchange(epoch, EpochIn(Output()));
    if (!signalled_ && epoch > before) continue;
    ADD_FAILURE() << "it did not end within " << kWaitLimit / 1s << " s; it printed:\n" << Output();
    kill(pid_, SIGKILL);
    waitpid(pid_, &status, 0);
    break;
  }
  ended_ = true;
  return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

void RunProcess::Signal(int signal) {
  signalled_ = true;
  kill(pid_, signal);
}

std::vector<pid_t> RunProcess::Workers() const {
  std::vector<pid_t> workers;
  for (const auto& entry : std::filesystem::directory_iterator("/proc")) {
    const pid_t pid = std::atoi(entry.path().filename().c_str());
    const pid_t keeper = StateOf(pid).parent;
    if (pid > 0 && StateOf(keeper).parent == pid_ && IsAlive(pid)) workers.push_back(pid);
  }
  return workers;
}

bool RunProcess::WaitForWorkers(size_t count) const {
  return Eventually([&] { return Workers().size() == count; }, 60s, kTurn);
}

bool RunProcess::WaitForOutput(const std::string& text, int times) const {
  const auto printed = [&] {
    const std::string output = Output();
    int found = 0;
    for (size_t at = output.find(text); at != std::string::npos; at = output.find(text, at + 1)) {
      ++found;
    }
    return found >= times;
  };
  return Eventually(printed, 60s, kTurn);
}

std::string RunProcess::Output() const { return ReadFile(folder_ / "output"); }

nlohmann::json RunProcess::Report() const {
  std::ifstream file(folder_ / "report.json");
  return nlohmann::json::parse(file, nullptr, /*allow_exceptions=*/false);
}

}  // namespace grapevine::programs
