#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/clock.h"
#include "worker/gossip/fresh_parts.h"

namespace grapevine::gossip {

// How far an exchange may go through the store's chunks: as far as both ends have fresh weights
// (FreshParts). Each end tells the other its limit, which only grows. An end that has stood still
// for too long ignores what holds it up, for the rest of the exchange. The other end then follows
// it, since a chunk is always answered.
//
// Pure. Thread-compatible.
class ExchangeLimit {
 public:
  // `patience`: for how long it may stand still at a time.
  ExchangeLimit(uint32_t own, uint32_t peer, Duration patience)
      : own_(own), told_(own), peer_(peer), patience_(patience), was_set_(end() != kNoLimit) {}

  // The peer has told its limit: first in its Accept, or later.
  void OnAccept(uint32_t peer);
  void OnAllow(uint32_t peer) { peer_ = std::max(peer_, peer); }
  // Ignores both limits from now on.
  void Lift() { own_ = peer_ = kNoLimit; }
  // `reached`: the chunk that is next. Returns whether the peer is to be told own() now. That is
  // repeated while the exchange stands still, so that the peer does not time out.
  bool OnTime(Time now, uint32_t own, uint32_t reached);

  uint32_t own() const { return own_; }
  uint32_t end() const { return std::min(own_, peer_); }
  // Whether an end had a limit at the beginning. Both ends know that once the offer is accepted.
  bool was_set() const { return was_set_; }
  // For how long the exchange has stood still, in all.
  Duration Stood(Time now) const { return stood_ + (since_ ? now - *since_ : Duration()); }
  Time wake_at() const { return since_ ? std::min(*since_ + patience_, tells_at_) : Time::max(); }

 private:
  uint32_t own_, told_, peer_;
  uint32_t reached_ = 0;
  const Duration patience_;
  bool was_set_;
  std::optional<Time> since_;  // it stands still
  Time tells_at_{};
  Duration stood_{};  // before that
};

}  // namespace grapevine::gossip
