#pragma once

#include <functional>
#include <thread>

#include "base/clock.h"

namespace grapevine {

// Waits for other threads or processes: asks `done` again after each `turn`. False if it has not
// come to hold within `limit`.
inline bool Eventually(const std::function<bool()>& done, Duration limit = 60s,
                       Duration turn = 1ms) {
  const RealClock clock;
  for (const Time deadline = clock.Now() + limit; !done();) {
    if (clock.Now() > deadline) return false;
    std::this_thread::sleep_for(turn);
  }
  return true;
}

}  // namespace grapevine
