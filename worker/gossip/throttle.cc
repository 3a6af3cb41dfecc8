#include "worker/gossip/throttle.h"

#include <algorithm>

#include "worker/gossip/adaptive_timeout.h"

namespace grapevine::gossip {
namespace {

constexpr Duration kLeastInterval = 20ms;  // waking more often costs processor time
constexpr Duration kMostInterval = AdaptiveTimeout::kLeast / 4;

}  // namespace

Throttle::Throttle(Time now, Duration chunk_time, uint32_t first) : end_(first), wake_at_(now) {
  OnTime(now, chunk_time, first);
  intervals_ = used_up_ = 0;
}

void Throttle::OnTime(Time now, Duration chunk_time, uint32_t next) {
  if (now < wake_at_) return;
  ++intervals_;
  used_up_ += next >= end_ ? 1 : 0;
  const uint32_t burst = kLeastInterval / std::max<Duration>(chunk_time, 1us) + 1;
  end_ = std::min(end_, next + burst) + burst;
  wake_at_ =
      std::max(wake_at_ + std::clamp(burst * chunk_time, kLeastInterval, kMostInterval), now);
}

void Throttle::Open() {
  end_ = UINT32_MAX;
  wake_at_ = Time::max();
}

}  // namespace grapevine::gossip
