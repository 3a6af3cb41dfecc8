#include "worker/gossip/throttle.h"

#include <algorithm>

#include "worker/gossip/adaptive_timeout.h"

namespace grapevine::gossip {
namespace {

constexpr Duration kLeastInterval = 10ms;  // waking more often costs processor time
constexpr Duration kMostInterval = AdaptiveTimeout::kLeast / 4;

}  // namespace

Throttle::Throttle(Time now, Duration chunk_time, uint32_t first)
    : burst_(kLeastInterval / std::max<Duration>(chunk_time, 1us) + 1),
      interval_(std::clamp(burst_ * chunk_time, kLeastInterval, kMostInterval)),
      end_(first + burst_),
      wake_at_(now + interval_) {}

void Throttle::OnTime(Time now, uint32_t next) {
  if (now < wake_at_) return;
  ++intervals_;
  used_up_ += next >= end_ ? 1 : 0;
  end_ = std::min(end_, next + burst_) + burst_;
  wake_at_ = std::max(wake_at_ + interval_, now);
}

void Throttle::Open() {
  end_ = UINT32_MAX;
  wake_at_ = Time::max();
}

}  // namespace grapevine::gossip
