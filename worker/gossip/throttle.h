#pragma once

#include <cstdint>

#include "base/clock.h"

namespace grapevine::gossip {

// Spreads the chunks of an exchange evenly over a time, so that a script can hand over each part of
// its model just before the exchange gets there. A chunk of the peer is always answered, so the
// faster end sets the speed. After a delay it does not catch up.
//
// Pure. Thread-compatible.
class Throttle {
 public:
  // Allows all chunks.
  Throttle() = default;
  // Allows one for each `chunk_time`, beginning with `first`.
  Throttle(Time now, Duration chunk_time, uint32_t first);

  // `next`: the first chunk that has not been sent. `chunk_time` may have changed.
  void OnTime(Time now, Duration chunk_time, uint32_t next);
  // Allows all chunks from now on.
  void Open();

  bool Allows(uint32_t chunk) const { return chunk < end_; }
  uint32_t end() const { return end_; }  // of the chunks that it allows
  bool is_open() const { return wake_at_ == Time::max(); }
  Time wake_at() const { return wake_at_; }
  // Whether the link could have carried more. The exchange's time then says nothing about it.
  bool has_limited() const { return 2 * used_up_ > intervals_; }

 private:
  uint32_t end_ = UINT32_MAX;
  Time wake_at_ = Time::max();
  int64_t intervals_ = 0, used_up_ = 0;
};

}  // namespace grapevine::gossip
