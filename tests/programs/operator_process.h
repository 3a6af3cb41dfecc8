#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/child_process.h"

namespace grapevine::programs {

// A `grapevine operator` as a child process whose log is kept; its metrics and probes are on free
// ports of this machine. It is killed with the test. Lives on the test's thread.
class OperatorProcess {
 public:
  // `folder` takes its log, NAME.log; `environment` (NAME=value) is on top of this process's.
  OperatorProcess(const std::string& kubeconfig, const std::string& folder, const std::string& name,
                  const std::vector<std::string>& options = {},
                  const std::vector<std::string>& environment = {});
  ~OperatorProcess();

  // Waits until the log says `text`; false when the process ended, or a minute passed, before.
  bool WaitForLog(const std::string& text);
  std::string Log() const;

  // Once the log says it.
  int MetricsPort() const { return PortOf("metrics"); }
  int WebUiPort() const { return PortOf("web UI"); }
  int pid() const { return child_->pid(); }
  void Signal(int signal) { child_->Signal(signal); }
  // Waits for its end.
  ExitStatus Wait();

 private:
  int PortOf(const std::string& server) const;

  const std::string log_;
  std::optional<ChildProcess> child_;
  std::optional<ExitStatus> exit_;
};

}  // namespace grapevine::programs
