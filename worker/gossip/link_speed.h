#pragma once

#include <algorithm>
#include <cstdint>

#include "base/clock.h"

namespace grapevine::gossip {

// The speed of the link to one peer, as exchanges with it show. The link is thin once two exchanges
// in a row were slow: a single one may have met a machine that stood still. An exchange that ends
// soon only sets a lower limit, since most of its time may be round trips.
//
// Thread-compatible.
class LinkSpeed {
 public:
  // 500 Mbit/s, so that gigabit Ethernet is fast.
  static constexpr double kFastBytesPerSecond = 62.5e6;

  // Neither holds while the speed is not known.
  bool fast() const { return rate_ >= kFastBytesPerSecond; }
  bool thin() const { return rate_ > 0 && !fast(); }
  // Each way. REQUIRES: thin().
  double bytes_per_second() const { return rate_; }

  // An exchange has received `bytes` > 0. `soon`: it has ended too soon to tell the speed.
  void Note(int64_t bytes, Duration took, bool soon);
  // For a measurement that needs no second one. REQUIRES: the rate is that of a thin link.
  void SetThin(double bytes_per_second) { rate_ = last_slow_ = bytes_per_second; }

 private:
  double rate_ = 0;
  double last_slow_ = 0;  // the rate of the last exchange that told one, unless that was fast
};

// How long an exchange with one peer, or a stage of it, takes with coding and
// encryption. It is the shorter of the last two measurements, so a single stall has no effect.
//
// Thread-compatible.
class ExchangeTime {
 public:
  bool measured_twice() const { return previous_ > Duration(); }
  // Both are 0 until it is measured.
  Duration get() const { return measured_twice() ? std::min(latest_, previous_) : latest_; }
  Duration latest() const { return latest_; }

  void Note(Duration took) {
    previous_ = latest_;
    latest_ = took;
  }

 private:
  Duration latest_{}, previous_{};
};

}  // namespace grapevine::gossip
