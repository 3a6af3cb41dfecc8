#pragma once

#include <cstdint>
#include <map>
#include <set>

#include "base/clock.h"
#include "worker/gossip/adaptive_timeout.h"
#include "worker/gossip/effects.h"
#include "worker/gossip/view.h"

namespace grapevine::gossip {

// Whom a member has to exchange with before its next step, in decentralised parallel SGD (D-PSGD,
// Lian et al., NeurIPS 2017): each neighbour once in a round. The exchanges run while the gradient
// is computed, or before if they are short. Pure, like the engine, which makes the exchanges.
//
// Two members exchange when both owe it. A passive member sends Ready when its round begins, and an
// active one only makes offers to members that have sent it, so nobody polls. A Ready with counter
// 0 comes from a member that rests (it computes no steps): it owes no exchanges, but takes part in
// those that its neighbours owe.
//
// A member only waits for neighbours whose round began before its own, so no cycle of waiting can
// form. It no longer owes an exchange to a neighbour that leaves the view, whose stream breaks, or
// that has made the round last longer than TimeoutForSlow. Such a neighbour takes part again in
// the next round after it is heard.
//
// Only active members open streams. They greet new neighbours with a Ready, and a passive one
// answers with its own if it owes or rests, or as soon as its view has them.
//
// Thread-compatible.
class Round {
 public:
  // `momentum`: whether this member can average the momentum too.
  explicit Round(bool momentum = false) : momentum_(momentum) {}

  // Forgets all neighbours.
  void SetIdentity(MemberId member);
  // A new neighbour is owed at once.
  void SetView(Time now, const View& view, Effects& effects);
  // Whether the member computes no steps; initially true.
  void SetResting(Time now, bool resting, Effects& effects);
  // The trainer has made a step, and waits until nothing is owed. With `exchanges_first` it also
  // waits for the exchanges of the round that then begins.
  void OnStep(Time now, bool exchanges_first, Effects& effects);

  void OnReady(Time now, MemberId peer, const Header& header, Effects& effects);
  void OnLost(Time now, MemberId peer, Effects& effects);
  // An exchange with `peer` has ended, after chunks were sent.
  void OnExchanged(Time now, MemberId peer, Effects& effects);
  // `peer` does not owe an exchange after all.
  void OnRefused(MemberId peer);
  void OnTime(Time now, Effects& effects);

  // Whether to offer an exchange to `peer`, or to accept its offer.
  bool MayOffer(MemberId peer) const;
  bool MayAccept(MemberId peer) const;
  bool WantsExchange() const;
  bool momentum() const { return momentum_; }
  // Whether both this member and `peer` can average the momentum. REQUIRES: MayOffer(peer).
  bool SharesMomentum(MemberId peer) const { return momentum_ && peers_.at(peer).momentum; }

  // Whether the trainer has to wait.
  bool awaited() const { return awaited_ || (exchanges_first_ && owes()); }
  // When to call OnTime if nothing happens before.
  Time wake_at() const;

 private:
  enum class Theirs : uint8_t { kNothing, kRests, kOwes };
  struct Peer {
    Time since;  // in the view
    bool owed = false;
    bool met = false;       // has said Ready since
    bool away = false;      // its stream broke, or it was too slow
    bool momentum = false;  // as its Ready says
    Theirs theirs = Theirs::kNothing;
  };

  void Begin(Time now, Effects& effects);
  Time LatestEnd() const;
  void Advance(Time now, Effects& effects);
  bool owes() const;
  // Tells the peer, if it can be reached, whether this member owes it an exchange or rests.
  void Tell(MemberId peer, Effects& effects) const;

  const bool momentum_;
  MemberId member_ = 0;
  Side side_ = Side::kPassive;
  bool resting_ = true;
  bool awaited_ = false;
  bool exchanges_first_ = false;
  uint64_t number_ = 1;
  Time begun_at_;
  Duration last_took_{};
  Time remind_at_ = Time::max();
  std::map<MemberId, Peer> peers_;
  std::set<MemberId> heard_;  // since their streams opened, strangers too
};

}  // namespace grapevine::gossip
