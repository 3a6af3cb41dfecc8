#pragma once

#include "base/clock.h"

namespace grapevine::gossip {

// How long one peer may be silent in an exchange before it times out: twice what recent exchanges
// with it took, at least kLeast, doubled by every timeout up to kMost, and decaying again with
// success. It is based on whole exchanges although each chunk restarts it, so that a short stall
// never causes a timeout.
//
// Thread-compatible.
class AdaptiveTimeout {
 public:
  static constexpr Duration kLeast = 1s;
  static constexpr Duration kMost = 10s;

  Duration deadline() const;

  // How long an exchange takes, judging by recent ones; zero before the first.
  Duration recent() const { return recent_; }

  void OnCompleted(Duration took);
  void OnTimeout();

 private:
  Duration recent_ = Duration::zero();
  int penalty_ = 1;
};

// How long members that wait for each other wait for one that is slow, but not lost: 20 times as
// long as the last wait took, but at least kForSlow.
inline constexpr Duration kForSlow = 60s;
Duration TimeoutForSlow(Duration last);

}  // namespace grapevine::gossip
