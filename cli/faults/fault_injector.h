#pragma once

#include <functional>
#include <map>
#include <string>
#include <thread>

#include "absl/status/status.h"
#include "base/clock.h"
#include "base/mutex.h"

namespace grapevine::faults {

// Kills, slows down or pauses worker processes, for keys and --events. A slowed process runs
// for the first 1/factor of every 100 ms and is stopped for the rest. The destructor resumes all
// stopped processes. Thread-safe; owns one thread, which sends the signals that are due.
class FaultInjector {
 public:
  // Sends `signal` to the process of `pod`; NotFound if it no longer has one. Must not block.
  using Send = std::function<absl::Status(const std::string& pod, int signal)>;

  explicit FaultInjector(Send send);
  ~FaultInjector();
  FaultInjector(const FaultInjector&) = delete;
  FaultInjector& operator=(const FaultInjector&) = delete;

  absl::Status Kill(const std::string& pod);
  // REQUIRES: factor >= 1. 1 restores full speed.
  absl::Status Slow(const std::string& pod, double factor);
  absl::Status Pause(const std::string& pod, Duration length);

  enum class State { kRunning, kSlowed, kPaused };
  State StateOf(const std::string& pod) const;

 private:
  struct Target {
    double factor = 1;
    Time paused_until{};
    bool stopped = false;
  };

  void Run();
  // Sends what is due at `now` and returns when something will be due next.
  Time SendDueLocked(Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Send send_;
  mutable Mutex mutex_;
  CondVar changed_;
  std::map<std::string, Target> targets_ ABSL_GUARDED_BY(mutex_);
  bool ending_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace grapevine::faults
