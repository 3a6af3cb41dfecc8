#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <vector>

#include "base/clock.h"
#include "worker/gossip/exchange.h"
#include "worker/gossip/link_speed.h"
#include "worker/gossip/view.h"

namespace grapevine::gossip {

// Decides who may be the next partner where exchanges are so long that they run back to back. A
// random choice fails there: when an exchange ends, its partner is the only neighbour that is free.
// The same pairs would stay together, and a member without a partner would never get one.
//
//   the exchange has ended      side     for a while, it does not exchange with
//   --------------------------  -------  --------------------------------------------------------
//   before the model's end      both     others than its partner, so that each weight of both has
//                                        its turn
//   at the model's end          active   its recent partners
//   at the model's end          passive  its partner, if it has just been too busy for another
//
// Pairs that have waited for each other once end at about the same time from then on. Only the link
// waits, for a bounded share of its time. Where some links are much slower than others, all
// neighbours are always allowed, and PeerSampler prefers the fast ones.
//
// Pure. Thread-compatible.
class Pairing {
 public:
  explicit Pairing(size_t elements) : elements_(elements) {}

  void SetView(const View& view);
  // This member has answered Busy.
  void OnDeclined(Time now, MemberId peer);
  // It has little time for its last exchanges, so it is always allowed.
  void OnLeaves(MemberId peer);
  // Returns the neighbours that are to be told that this member is free.
  std::vector<MemberId> OnEnded(Time now, const Exchange& exchange);

  bool Leaves(MemberId peer) const;
  bool HasLeaver() const;
  bool Allows(Time now, MemberId peer) const;
  // When more are allowed; Time::max() if all are.
  Time WakeAt(Time now) const;

 private:
  struct Peer {
    ExchangeTime megabyte;  // what one takes on its link
    Time exchanged_at = Time::min();
    Time declined_at = Time::min();
    bool leaves = false;
  };

  bool HasSimilarLinks() const;
  void ExcludeRecent();

  const size_t elements_;
  Side side_ = Side::kPassive;
  std::map<MemberId, Peer> peers_;
  ExchangeTime model_;  // what all weights take, with whichever neighbour
  std::set<MemberId> excluded_;
  Time since_{}, until_{};
  Duration waited_{};  // grows with waits, and shrinks with exchanges
};

}  // namespace grapevine::gossip
