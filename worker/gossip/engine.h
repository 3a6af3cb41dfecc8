#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "base/clock.h"
#include "worker/gossip/adaptive_timeout.h"
#include "worker/gossip/effects.h"
#include "worker/gossip/engine_events.h"
#include "worker/gossip/exchange.h"
#include "worker/gossip/gossip_counts.h"
#include "worker/gossip/hand_over.h"
#include "worker/gossip/link_fitter.h"
#include "worker/gossip/pairing.h"
#include "worker/gossip/parting.h"
#include "worker/gossip/peer_sampler.h"
#include "worker/gossip/round.h"
#include "worker/gossip/view.h"
#include "worker/wire/average.h"
#include "worker/wire/chunk_grid.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::gossip {

struct EngineOptions {
  uint64_t seed = 0;
  wire::ExchangePolicy policy;
  wire::ChunkGrid grid;
  size_t trained = SIZE_MAX;                         // see wire::CodedIn
  Duration least_timeout = AdaptiveTimeout::kLeast;  // the shortest timeout for a silent peer
  // Whether the trainer waits after a step while OwesNeighbours.
  bool trainer_waits = false;
  // Whether chunks smaller than the store's are as cheap to encode and to mix.
  bool has_small_chunks = false;
  bool mixes_momentum = false;  // whether the store can
  // The round trip to a peer whose frames go over TCP, where small chunks cost no more; nullopt for
  // others.
  std::function<std::optional<Duration>(MemberId)> round_trip = [](MemberId) {
    return std::nullopt;
  };
  // Called when an exchange ends. Exchanges never overlap.
  std::function<void(const Exchange&, Time ended)> on_exchange = [](const Exchange&, Time) {};
};

// Decides all of a member's exchanges: whom to offer to, which offers to accept, which chunk is
// next, when to give up. Pure: no clock, thread, weight or random source that was not passed in, so
// a seed and a list of events give the same effects every time.
//
// A member takes part in at most one exchange at a time, whoever began it. Nobody waits for a
// partner: an offer that cannot be accepted now is declined at once. So members cannot deadlock,
// even while some have an older view than others. The bipartite rule of the paper (Lian et al.,
// ICML 2018) prevents deadlocks only while all views agree.
//
// After each kMix or kTakeScales, ChunkMixed or ChunkSpoilt must be the next event; after kAverage
// one of them or ExchangeBarred comes later, unless the exchange ends before.
//
// Thread-compatible.
class Engine {
 public:
  explicit Engine(const EngineOptions& options);

  Effects Step(Time now, const GossipEvent& event);

  const GossipCounts& counts() const { return counts_; }
  const std::optional<Exchange>& exchange() const { return exchange_; }
  const View& view() const { return view_; }  // the one in force

  // Whether `peer` is a neighbour in the current view.
  bool HasNeighbour(MemberId peer) const { return sampler_.Contains(peer); }

  // Whether it has been told to begin no more exchanges.
  bool stopped() const { return idle_ || stopping_; }

  // Whether the trainer, or a script's hand-over, has to wait for exchanges with neighbours.
  bool OwesNeighbours() const;

  // Whether the trainer is to wait after each step until an exchange has ended, because exchanges
  // are short. Otherwise it computes the next gradient with a model that has just moved a whole
  // step away from the others, which costs accuracy, the more members there are.
  bool ExchangesFirst() const;

  // What a script is to hand over next.
  ModelPart NextPart() const { return parts_.Next(next_share_); }

  // Whether the next StepsMade can begin an exchange. If not, a step need not wake the driver.
  bool AwaitsSteps() const;

 private:
  void On(Time now, const IdentityChanged& event, Effects& effects);
  void On(Time now, const ViewChanged& event, Effects& effects);
  void On(Time now, const PolicyChanged& event, Effects& effects);
  void On(Time now, const StepsMade& event, Effects& effects);
  void On(Time now, const HandedOver& event, Effects& effects);
  void On(Time now, const EditBegun& event, Effects& effects);
  void On(Time now, const Starved& event, Effects& effects);
  void On(Time now, const Resting& event, Effects& effects);
  void On(Time now, const ExchangesHeld& event, Effects& effects);
  void On(Time now, const LeaveAnnounced& event, Effects& effects);
  void On(Time now, const LeaveBegun& event, Effects& effects);
  void On(Time now, const FinishBegun& event, Effects& effects);
  void On(Time now, const IdleBegun& event, Effects& effects);
  void On(Time now, const StopBegun& event, Effects& effects);
  void On(Time now, const FrameArrived& event, Effects& effects);
  void On(Time now, const AverageMoved& event, Effects& effects);
  void On(Time now, const ChunkMixed& event, Effects& effects);
  void On(Time now, const ChunkSpoilt& event, Effects& effects);
  void On(Time now, const ExchangeBarred& event, Effects& effects);
  void On(Time now, const PeerReached& event, Effects& effects);
  void On(Time now, const PeerProgressed& event, Effects& effects);
  void On(Time now, const PeerLost& event, Effects& effects);
  void On(Time now, const PeerRejected& event, Effects& effects);
  void On(Time now, const Tick& event, Effects& effects);

  Exchange::Way WayTo(MemberId peer) const;
  Exchange::Terms TermsOf(const FrameArrived& offer) const;
  void JudgeOffer(Time now, const FrameArrived& event, Effects& effects);
  void JudgeStray(const FrameArrived& event, Effects& effects);
  void ApplyView(Time now, const View& view, Effects& effects);
  void ForgetRemoved(Time now, Effects& effects);

  enum class Cause { kTold, kSilence, kLoss };
  // Counts the exchange, which has ended, and applies a view that waited for its end. `cause`
  // matters only if it was cut short.
  void Close(Time now, Cause cause, Effects& effects);
  void NotePairing(Time now, const Exchange& exchange, Effects& effects);
  void NoteParting(const Exchange& exchange);
  void TellOfLeaving(bool has_steps_left, Effects& effects);
  void NoteRound(Time now, const Exchange& exchange, Effects& effects);
  void NotePeer(Time now, Cause cause, const Exchange& exchange);

  // Asks an active neighbour for an offer.
  void AskForOffer(Time now, Effects& effects);

  bool MayPairWith(Time now, MemberId peer) const;
  bool MayMix(const Header& offer) const;
  bool Repeats(MemberId peer) const;
  Duration TimeoutFor(MemberId peer) const;
  Duration Patience() const;
  // Sets the own limit of an exchange that is about to begin.
  void Limit(Time now, Exchange::Terms& terms);
  void AdvanceExchange(Time now, Effects& effects);
  bool IsUrgent() const;  // something waits for the end of the exchange
  bool WantsExchange() const;
  bool MayOffer() const;
  // Makes an offer if a neighbour may be asked now. Returns when to step again.
  Time TryOffer(Time now, Effects& effects);
  void RefreshCounts();

  const wire::ChunkGrid grid_;
  const size_t trained_;
  wire::ExchangePolicy policy_;
  const Duration least_timeout_;
  const bool trainer_waits_;
  const bool has_small_chunks_;
  const std::function<std::optional<Duration>(MemberId)> round_trip_;
  const std::function<void(const Exchange&, Time ended)> on_exchange_;
  MemberId member_ = 0;
  bool starved_ = false;
  bool rare_ = false;  // see HandedOver
  bool held_ = false;
  bool finishing_ = false;
  bool idle_ = false;
  bool stopping_ = false;
  double debt_ = 0;
  uint64_t offers_ = 0;               // the counter of the last offer
  std::optional<Time> awaits_until_;  // while the trainer waits for an exchange first
  HandOverExchanges hand_over_;
  FreshParts parts_;
  EditOrder edits_;
  double next_share_ = 1;  // see HandedOver
  Parting parting_;
  std::map<MemberId, ExchangeId> accepted_;  // the last exchange with each active neighbour
  std::set<MemberId> askers_;                // passive neighbours that have asked for an offer
  View view_;
  std::optional<View> next_view_;  // waits for the end of the exchange
  PeerSampler sampler_;
  LinkFitter fitter_;
  Pairing pairing_;
  std::optional<Round> round_;            // if members wait for their neighbours
  std::map<MemberId, Time> leaving_;      // removed neighbours, and when to close their streams
  std::map<MemberId, PeerReached> ways_;  // how to exchange; a peer not listed: by chunks
  std::map<MemberId, bool> takes_small_chunks_;  // as the peers that were asked have answered
  std::optional<Exchange> exchange_;
  GossipCounts counts_;
};

}  // namespace grapevine::gossip
