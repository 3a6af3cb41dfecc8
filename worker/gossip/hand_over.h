#pragma once

#include <optional>
#include <set>

#include "base/clock.h"
#include "worker/gossip/fresh_parts.h"
#include "worker/gossip/view.h"

namespace grapevine::gossip {

// A script has handed over its weights, and its update is in the store.
struct HandedOver {
  // The most exchanges that follow, on either side of the graph. nullopt: as many as the policy
  // says for a step, which only an active member begins.
  std::optional<int> exchanges;
  bool asks = true;           // false: a passive member only awaits the exchanges that others offer
  Duration within{};          // for how long the script's weights are kept back for these exchanges
  bool script_waits = false;  // training stands still meanwhile
  Duration step{};            // of the script; all of them, if it exchanges once in several
  uint32_t job_step = 0;      // as the script counts them
  bool rare = false;  // a setting makes exchanges rare, also while the script waits for batches
  ModelPart part;
  double next_share = 1;  // of the model, that its next hand-over can afford
};

// Counts the exchanges that spread the update of one hand-over, and says for how long they are
// awaited. Only those count that began after it.
//
// Thread-compatible.
class HandOverExchanges {
 public:
  // Each exchange halves what is left of the update in this member. After so many, that is about
  // its share among the members of a complete graph, and more exchanges gain little.
  static int MostUseful(size_t neighbours);

  // Replaces the last hand-over.
  void Begin(Time now, const HandedOver& event, int count);

  bool wanted() const { return left_ > 0; }  // also when they are no longer awaited
  bool asks() const { return wanted() && asks_; }
  bool awaited() const { return wanted() && until_.has_value(); }
  Time wake_at() const { return awaited() ? *until_ : Time::max(); }
  // Whether more are wanted, and one of those so far was with this peer.
  bool IsPartner(MemberId peer) const { return wanted() && partners_.contains(peer); }

  void OnTime(Time now);
  void EndWait() { until_.reset(); }
  // An exchange is under way, and such exchanges take at least `usual`. A script does not wait for
  // one that cannot end in time, nor for one that has been stuck for longer than it would wait.
  void OnExchanging(Time now, Time begun_at, Duration usual);
  void OnCompleted(MemberId peer, Time begun_at);

 private:
  Time since_{};
  std::optional<Time> until_;
  bool script_waits_ = false;
  bool asks_ = false;
  int left_ = 0;
  std::set<MemberId> partners_;
};

}  // namespace grapevine::gossip
