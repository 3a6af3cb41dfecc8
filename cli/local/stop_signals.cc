#include "cli/local/stop_signals.h"

#include <ctime>

namespace grapevine::local {

StopSignals::Request StopSignals::Wait(Duration time) {
  const timespec limit{.tv_sec = time / 1s, .tv_nsec = (time % 1s).count()};
  siginfo_t info{};
  const int signal = sigtimedwait(&signals_, &info, &limit);
  if (signal <= 0) return Request::kNone;
  return Interpret(signal, info.si_code == SI_KERNEL, RealClock().Now());
}

StopSignals::Request StopSignals::Interpret(int signal, bool from_terminal, Time now) {
  if (++count_ == 1) first_ = signal;
  if (!stopping_since_) {
    stopping_since_ = now;
    return Request::kStop;
  }
  const bool deliberate = from_terminal || now - *stopping_since_ >= kRepeatTime;
  return signal == SIGINT && deliberate ? Request::kEndAtOnce : Request::kNone;
}

}  // namespace grapevine::local
