#include "tests/programs/operator_process.h"

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

#include <csignal>

#include "base/clock.h"
#include "gtest/gtest.h"
#include "tests/control_plane/program.h"
#include "tests/read_file.h"

namespace grapevine::programs {
namespace {

constexpr int kPollMs = 20;
constexpr Duration kPatience = 60s;

}  // namespace

OperatorProcess::OperatorProcess(const std::string& kubeconfig, const std::string& folder,
                                 const std::string& name, const std::vector<std::string>& options,
                                 const std::vector<std::string>& environment)
    : log_(folder + "/" + name + ".log") {
  Command command{
      .arguments = {GRAPEVINE_BINARY, "operator", "--kubeconfig", kubeconfig, "--metrics",
                    "127.0.0.1:0", "--health", "127.0.0.1:0", "--page-address", "127.0.0.1:0"},
      .environment = cluster::EnvironmentWith(environment)};
  command.arguments.insert(command.arguments.end(), options.begin(), options.end());
  const int log = open(log_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
  auto child = ChildProcess::Start(command, log);
  close(log);
  EXPECT_TRUE(child.ok()) << child.status();
  if (child.ok()) child_.emplace(*std::move(child));
}

OperatorProcess::~OperatorProcess() {
  if (!child_ || exit_) return;
  child_->Signal(SIGKILL);
  Wait();
}

bool OperatorProcess::WaitForLog(const std::string& text) {
  const Time deadline = RealClock().Now() + kPatience;
  while (!Log().contains(text)) {
    if (!exit_) exit_ = child_->TryWait();
    if (exit_ || RealClock().Now() > deadline) return Log().contains(text);
    poll(nullptr, 0, kPollMs);
  }
  return true;
}

std::string OperatorProcess::Log() const { return ReadFile(log_); }

int OperatorProcess::PortOf(const std::string& server) const {
  const std::string log = Log();
  const std::string before = server + " on port ";
  const size_t at = log.find(before);
  return at == std::string::npos ? 0 : std::stoi(log.substr(at + before.size()));
}

ExitStatus OperatorProcess::Wait() {
  while (!exit_) {
    exit_ = child_->TryWait();
    if (exit_) break;
    pollfd ended{child_->exit_fd(), POLLIN, 0};
    poll(&ended, 1, kPollMs);
  }
  return *exit_;
}

}  // namespace grapevine::programs
