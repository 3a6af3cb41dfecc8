#pragma once

#include <atomic>

#include "base/clock.h"

namespace grapevine {

// A clock that stands still until a test moves it. Thread-safe.
class ManualClock final : public Clock {
 public:
  Time Now() const override { return Time(now_.load()); }
  void Advance(Duration by) { now_ = now_.load() + by; }

 private:
  std::atomic<Duration> now_{Duration(1000s)};
};

}  // namespace grapevine
