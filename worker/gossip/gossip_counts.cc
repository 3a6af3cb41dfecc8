#include "worker/gossip/gossip_counts.h"

#include <algorithm>
#include <cmath>

#include "worker/gossip/exchange.h"

namespace grapevine::gossip {

void CountOutcome(Time now, const Exchange& exchange, GossipCounts& counts) {
  using Outcome = Exchange::Outcome;
  const Outcome outcome = exchange.outcome();
  if (outcome == Outcome::kCompleted) {
    ++counts.completed;
    // A part stands for the whole model.
    const double share = exchange.MixedShare();
    counts.models += share;
    counts.peer_distance = std::sqrt(exchange.sums().distance_sq / share);
    counts.weights_norm = std::sqrt(exchange.sums().norm_sq / share);
  }
  if (outcome == Outcome::kTorn) ++counts.torn;
  if (!exchange.terms().begun_here) return;

  auto& begun = counts.begun;
  if (outcome == Outcome::kBusy) ++begun.busy;
  if (outcome == Outcome::kRefused) ++begun.refused;
  if (outcome == Outcome::kTimedOut) ++begun.timed_out;
  if (outcome == Outcome::kTorn) ++begun.torn;
  if (outcome == Outcome::kCompleted) {
    const double seconds = ToSeconds(now - exchange.begun_at());
    ++begun.completed;
    ++begun.seconds[static_cast<size_t>(api::ExchangeBucket(seconds))];
    begun.seconds_max = std::max(begun.seconds_max, seconds);
  }
}

}  // namespace grapevine::gossip
