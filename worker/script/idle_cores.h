#pragma once

#include <filesystem>
#include <optional>
#include <vector>

#include "base/clock.h"

namespace grapevine::script {

// The processor time of the calling thread and of this process, in seconds.
double ThreadCpuSeconds();
double ProcessCpuSeconds();

// The numbers of the cores on which this process may run.
std::vector<int> AllowedCores();

// Measures how many cores this process could use without taking time from others: the idle time of
// the cores that it may run on, but no more than what is left of its container's CPU limit.
//
// Thread-compatible.
class IdleCores {
 public:
  static constexpr Duration kInterval = 500ms;  // the kernel counts in hundredths of a second
  // Exchanges use the cores that they find idle. With a short memory, their number would oscillate.
  static constexpr Duration kMemory = 8s;

  // `root` contains proc/ and sys/.
  explicit IdleCores(std::vector<int> cores = AllowedCores(), std::filesystem::path root = "/");

  // Measures again if kInterval has passed. `own_seconds`: see ProcessCpuSeconds.
  void Update(Time now, double own_seconds);

  // Both are moving averages over about kMemory, and 0 where the kernel does not tell them.
  double idle() const { return idle_; }
  double own() const { return own_; }  // the cores that this process has used

 private:
  struct Sample {
    Time at{};
    double idle_seconds = 0;
    double own_seconds = 0;
    std::optional<double> limit;  // in cores
    double used_seconds = 0;      // under that limit
  };

  double ReadIdleSeconds() const;
  void ReadLimit(Sample& sample) const;

  const std::vector<int> cores_;
  const std::filesystem::path root_;
  std::optional<Sample> last_;
  double measured_seconds_ = 0;
  double idle_ = 0;
  double own_ = 0;
};

}  // namespace grapevine::script
