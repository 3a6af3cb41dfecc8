#include "worker/gossip/adaptive_timeout.h"

#include <algorithm>

namespace grapevine::gossip {

Duration AdaptiveTimeout::deadline() const {
  // Bounded before each multiplication, which could overflow otherwise.
  const Duration fair = std::clamp(2 * std::min(recent_, kMost), kLeast, kMost);
  return std::min(fair * penalty_, kMost);
}

void AdaptiveTimeout::OnCompleted(Duration took) {
  recent_ = std::max(took, recent_ - recent_ / 8);
  penalty_ = std::max(1, penalty_ / 2);
}

void AdaptiveTimeout::OnTimeout() {
  if (deadline() < kMost) penalty_ *= 2;
}

Duration TimeoutForSlow(Duration last) { return std::max<Duration>(kForSlow, 20 * last); }

}  // namespace grapevine::gossip
