#include "cli/faults/fault_injector.h"

#include <signal.h>

#include <algorithm>

namespace grapevine::faults {
namespace {

constexpr Duration kPeriod = 100ms;
constexpr Duration kIdle = 3600s;

}  // namespace

FaultInjector::FaultInjector(Send send) : send_(std::move(send)), thread_([this] { Run(); }) {}

FaultInjector::~FaultInjector() {
  {
    MutexLock lock(mutex_);
    ending_ = true;
  }
  changed_.NotifyAll();
  thread_.join();
  MutexLock lock(mutex_);
  for (const auto& [pod, target] : targets_) {
    if (target.stopped) send_(pod, SIGCONT).IgnoreError();
  }
}

absl::Status FaultInjector::Kill(const std::string& pod) {
  MutexLock lock(mutex_);
  targets_.erase(pod);
  return send_(pod, SIGKILL);
}

absl::Status FaultInjector::Slow(const std::string& pod, double factor) {
  MutexLock lock(mutex_);
  targets_[pod].factor = factor;
  changed_.NotifyAll();
  return absl::OkStatus();
}

absl::Status FaultInjector::Pause(const std::string& pod, Duration length) {
  MutexLock lock(mutex_);
  Target& target = targets_[pod];
  const Time now = RealClock().Now();
  target.paused_until = std::max(target.paused_until, now + length);
  target.stopped = true;
  changed_.NotifyAll();
  return send_(pod, SIGSTOP);
}

FaultInjector::State FaultInjector::StateOf(const std::string& pod) const {
  MutexLock lock(mutex_);
  const auto found = targets_.find(pod);
  if (found == targets_.end()) return State::kRunning;
  if (found->second.paused_until > RealClock().Now()) return State::kPaused;
  return found->second.factor > 1 ? State::kSlowed : State::kRunning;
}

void FaultInjector::Run() {
  const RealClock clock;
  MutexLock lock(mutex_);
  while (!ending_) {
    const Time next = SendDueLocked(clock.Now());
    changed_.WaitUntil(mutex_, next);
  }
}

Time FaultInjector::SendDueLocked(Time now) {
  Time next = now + kIdle;
  const Duration phase = now.time_since_epoch() % kPeriod;
  for (auto it = targets_.begin(); it != targets_.end();) {
    Target& target = it->second;
    const Duration runs = FromSeconds(ToSeconds(kPeriod) / target.factor);
    bool stop = false;
    if (now < target.paused_until) {
      stop = true;
      next = std::min(next, target.paused_until);
    } else if (target.factor > 1) {
      stop = phase >= runs;
      next = std::min(next, now - phase + (stop ? kPeriod : runs));
    }
    absl::Status sent;
    if (stop != target.stopped) sent = send_(it->first, stop ? SIGSTOP : SIGCONT);
    target.stopped = stop;
    const bool over = !stop && target.factor <= 1;
    it = over || !sent.ok() ? targets_.erase(it) : std::next(it);
  }
  return next;
}

}  // namespace grapevine::faults
