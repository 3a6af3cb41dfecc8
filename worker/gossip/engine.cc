#include "worker/gossip/engine.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/check.h"

namespace grapevine::gossip {
namespace {

// How long a removed neighbour's stream stays open, so that our last Done still leaves.
constexpr Duration kLinger = 1s;
constexpr double kSettledRatio = 1e-3;
constexpr size_t kSmallChunk = Exchange::kSmallChunk;
// A round trip is little for a larger model, whose first chunk may not be fresh at the peer.
constexpr size_t kMostElementsAhead = 1 << 21;

void Send(MemberId peer, Kind kind, const Header& answered, Effects& effects) {
  effects.Add(Effect::Kind::kSend, peer,
              {.kind = kind, .encoding = answered.encoding, .exchange = answered.exchange});
}

}  // namespace

Engine::Engine(const EngineOptions& options)
    : grid_(options.grid),
      trained_(options.trained),
      policy_(options.policy),
      least_timeout_(options.least_timeout),
      trainer_waits_(options.trainer_waits),
      has_small_chunks_(options.has_small_chunks && options.grid.chunk_elements % kSmallChunk == 0),
      round_trip_(options.round_trip),
      on_exchange_(options.on_exchange),
      parts_(options.grid.chunks()),
      sampler_(options.seed),
      fitter_(options.grid, options.least_timeout),
      pairing_(options.grid.elements) {
  GRAPEVINE_CHECK(grid_.elements > 0);
  if (policy_.pace == wire::Pace::kNeighbours) {
    round_.emplace(policy_.momentum && options.mixes_momentum);
  }
}

Effects Engine::Step(Time now, const GossipEvent& event) {
  Effects effects;
  std::visit([&](const auto& happened) { On(now, happened, effects); }, event);
  if (awaits_until_ && *awaits_until_ <= now) {
    awaits_until_.reset();
    sampler_.OnVainWait();
  }
  if (exchange_ && exchange_->deadline() <= now && !exchange_->ended()) {
    exchange_->GiveUp(effects);
    Close(now, Cause::kSilence, effects);
  }
  ForgetRemoved(now, effects);
  if (round_ && round_->wake_at() <= now) round_->OnTime(now, effects);
  if (MayOffer()) effects.wake_at = TryOffer(now, effects);
  if (exchange_) AdvanceExchange(now, effects);
  for (const auto& [peer, at] : leaving_) effects.wake_at = std::min(effects.wake_at, at);
  if (round_) effects.wake_at = std::min(effects.wake_at, round_->wake_at());
  if (awaits_until_) effects.wake_at = std::min(effects.wake_at, *awaits_until_);
  hand_over_.OnTime(now);
  if (hand_over_.awaited() && parts_.IsExchanged()) hand_over_.EndWait();
  if (exchange_) {
    hand_over_.OnExchanging(now, exchange_->begun_at(),
                            sampler_.LeastTook(exchange_->terms().peer));
  }
  effects.wake_at = std::min(effects.wake_at, hand_over_.wake_at());
  RefreshCounts();
  return effects;
}

void Engine::AdvanceExchange(Time now, Effects& effects) {
  parts_.OnReached(exchange_->reached());
  const uint32_t limit = parts_.LimitFrom(now, exchange_->reached());
  exchange_->OnTime(now, IsUrgent() ? std::nullopt : std::optional(limit), effects);
  // Only one chunk per step: the transport sends between steps, so the first chunk does not wait
  // until the eighth is ready.
  if (exchange_->MaySend()) exchange_->SendChunk(effects);
  effects.wake_at = exchange_->MaySend() ? now : exchange_->wake_at();
}

// A script that has not handed over for so long has paused, or is far slower than this member.
Duration Engine::Patience() const { return 4 * sampler_.step_took() + 100ms; }

void Engine::Limit(Time now, Exchange::Terms& terms) {
  const uint32_t chunk = terms.FirstElement() / grid_.chunk_elements;
  parts_.OnBegun(chunk);
  terms.own_limit = IsUrgent() ? kNoLimit : parts_.LimitFrom(now, chunk);
  terms.patience = Patience();
  terms.ahead &= terms.own_limit == kNoLimit && grid_.elements <= kMostElementsAhead;
}

bool Engine::OwesNeighbours() const {
  const bool awaited = round_ ? round_->awaited() : awaits_until_ || hand_over_.awaited();
  return awaited && !held_ && !finishing_ && !stopped();
}

bool Engine::ExchangesFirst() const {
  const bool after_each = round_ || policy_.per_step >= 1;
  return trainer_waits_ && after_each && sampler_.AreShort(round_ ? view_.neighbours.size() : 1);
}

void Engine::AskForOffer(Time now, Effects& effects) {
  const auto pick = sampler_.Pick(now, false, [this](MemberId peer) {
    return accepted_.contains(peer) && (parting_.has_begun() || !Repeats(peer));
  });
  const MemberId* const peer = std::get_if<MemberId>(&pick);
  if (peer == nullptr) return;
  Send(*peer, Kind::kAccept, {.exchange = accepted_.at(*peer)}, effects);
  effects.list.back().header.leaves = parting_.has_begun();
}

bool Engine::MayPairWith(Time now, MemberId peer) const {
  return finishing_ || parting_.has_begun() || pairing_.Allows(now, peer);
}

// A member that leaves or finishes cannot wait. Its offers have no edit.
bool Engine::MayMix(const Header& offer) const {
  return finishing_ || parting_.has_begun() ||
         edits_.MayMixWith({.passed = offer.passed_step, .edited = offer.edited_step});
}

// A second exchange with the same peer would not spread an update further. It is allowed once all
// other neighbours are slow or have failed.
bool Engine::Repeats(MemberId peer) const {
  return hand_over_.IsPartner(peer) &&
         std::ranges::any_of(view_.neighbours, [this](const Neighbour& other) {
           const bool reachable = view_.side == Side::kActive || accepted_.contains(other.member);
           return reachable && sampler_.IsResponsive(other.member) &&
                  !hand_over_.IsPartner(other.member);
         });
}

bool Engine::AwaitsSteps() const {
  return !WantsExchange() && policy_.per_step > 0 && view_.side == Side::kActive && !exchange_;
}

void Engine::On(Time now, const IdentityChanged& event, Effects& effects) {
  if (exchange_) {
    exchange_->OnLost();
    Close(now, Cause::kTold, effects);
  }
  member_ = event.member;
  held_ = false;
  finishing_ = false;
  if (std::exchange(idle_, false)) counts_.parted = false;
  debt_ = 0;
  awaits_until_.reset();
  hand_over_ = {};
  edits_ = {};
  accepted_.clear();
  askers_.clear();
  view_ = {};
  next_view_.reset();
  leaving_.clear();
  ways_.clear();
  takes_small_chunks_.clear();
  sampler_.SetNeighbours({});
  fitter_.Clear();
  pairing_.SetView({});
  if (round_) round_->SetIdentity(member_);
}

void Engine::On(Time now, const ViewChanged& event, Effects& effects) {
  const uint64_t newest = next_view_ ? next_view_->epoch : view_.epoch;
  if (event.view.epoch <= newest) return;
  if (exchange_) {
    next_view_ = event.view;
  } else {
    ApplyView(now, event.view, effects);
  }
}

void Engine::On(Time now, const PolicyChanged& event, Effects& effects) {
  policy_ = event.policy;
  On(now, StepsMade{0}, effects);  // applies the new cap to what is already owed
}

void Engine::On(Time now, const StepsMade& event, Effects& effects) {
  if (event.steps > 0) {
    sampler_.OnSteps(now, event.steps);
    if (round_) {
      round_->OnStep(now, ExchangesFirst(), effects);
    } else if (ExchangesFirst()) {
      awaits_until_ = now + sampler_.MostWait();
      if (view_.side == Side::kPassive && !exchange_ && OwesNeighbours()) {
        AskForOffer(now, effects);
      }
    }
  }
  const double cap = std::max(policy_.per_step, 1.0);
  debt_ = policy_.per_step == 0
              ? 0
              : std::min(cap, debt_ + static_cast<double>(event.steps) * policy_.per_step);
}

void Engine::On(Time now, const HandedOver& event, Effects& effects) {
  sampler_.SetStep(event.step);
  parts_.OnHandOver(now, event.part, Patience());
  next_share_ = event.next_share;
  rare_ = event.rare;
  edits_.OnHandOver(event.job_step);
  const bool active = view_.side == Side::kActive;
  const int useful = HandOverExchanges::MostUseful(view_.neighbours.size());
  if (event.exchanges) {
    hand_over_.Begin(now, event, std::min(*event.exchanges, useful));
  } else {
    hand_over_.Begin(now, event, active && useful > 0 ? static_cast<int>(policy_.per_step) : 0);
  }
  if (!active && !exchange_ && hand_over_.asks()) AskForOffer(now, effects);
}

void Engine::On(Time now, const EditBegun& event, Effects& effects) {
  edits_.OnEdit(event.job_step);
  if (!exchange_ || exchange_->state() == Exchange::State::kAwaitingDone) return;
  exchange_->GiveUp(effects);
  Close(now, Cause::kTold, effects);
}

void Engine::On(Time, const Starved& event, Effects&) { starved_ = event.on; }

void Engine::On(Time now, const Resting& event, Effects& effects) {
  if (round_) round_->SetResting(now, event.on, effects);
}

void Engine::On(Time, const ExchangesHeld& event, Effects&) { held_ = event.on; }

void Engine::TellOfLeaving(bool has_steps_left, Effects& effects) {
  for (const Neighbour& neighbour : view_.neighbours) {
    if (round_) break;  // Ready has another meaning there
    Send(neighbour.member, Kind::kReady, {.exchange = {member_, has_steps_left}}, effects);
    effects.list.back().header.leaves = true;
  }
}

void Engine::On(Time, const LeaveAnnounced&, Effects& effects) { TellOfLeaving(true, effects); }

void Engine::On(Time now, const LeaveBegun&, Effects& effects) {
  parting_.Begin(now);
  TellOfLeaving(false, effects);
  if (view_.side == Side::kPassive && !exchange_) AskForOffer(now, effects);
}

void Engine::On(Time, const FinishBegun&, Effects&) {
  if (finishing_) return;
  finishing_ = true;
  sampler_.UnsettleAll();
}

void Engine::On(Time, const IdleBegun&, Effects&) {
  idle_ = true;
  counts_.parted = true;  // there will be no last exchange to wait for
}

void Engine::On(Time, const StopBegun&, Effects&) { stopping_ = true; }

void Engine::On(Time now, const FrameArrived& event, Effects& effects) {
  const Kind kind = event.header.kind;
  if (kind == Kind::kReady) {
    if (!round_ && event.header.leaves) {
      if (event.header.exchange.counter != 0) return parting_.OnAnnounced(event.peer, now);
      parting_.OnLastStep(event.peer, now);
      pairing_.OnLeaves(event.peer);
    }
    return round_ ? round_->OnReady(now, event.peer, event.header, effects)
                  : sampler_.OnFree(event.peer);
  }
  if (kind == Kind::kOffer || kind == Kind::kOfferInPlace || kind == Kind::kOfferTogether) {
    return JudgeOffer(now, event, effects);
  }
  const bool ours = exchange_ && exchange_->terms().peer == event.peer &&
                    exchange_->terms().id == event.header.exchange;
  if (!ours) return JudgeStray(event, effects);
  const bool was_offered = exchange_->state() == Exchange::State::kOffered;
  if (!exchange_->OnFrame(now, event.header, event.sums, effects)) ++counts_.rejected;
  // The debt shrinks only when the offer is accepted. Steps made during the exchange count towards
  // the next one.
  if (was_offered && exchange_->state() == Exchange::State::kStreaming) {
    if (!fitter_.in_the_middle()) debt_ = std::max(0.0, debt_ - 1);
    if (exchange_->terms().chunk_elements == kSmallChunk && !exchange_->terms().in_parts) {
      takes_small_chunks_[event.peer] = exchange_->chunk_elements() == kSmallChunk;
    }
  }
  if (exchange_->ended()) Close(now, Cause::kLoss, effects);
}

Exchange::Terms Engine::TermsOf(const FrameArrived& offer) const {
  const Header& header = offer.header;
  Exchange::Terms terms{.id = header.exchange,
                        .peer = offer.peer,
                        .encoding = header.encoding,
                        .momentum = header.momentum,
                        .window_bytes = Exchange::WindowBytes(round_trip_(offer.peer)),
                        .in_parts = header.in_parts,
                        .period = policy_.Period(sampler_.step_took()),
                        .trained = trained_,
                        .peer_limit = header.chunk - 1};
  if (header.kind == Kind::kOfferInPlace) terms.way = Exchange::Way::kInPlace;
  if (header.kind == Kind::kOfferTogether) terms.way = Exchange::Way::kTogether;
  const size_t size = header.chunk_elements;
  if (terms.in_parts || (has_small_chunks_ && size == kSmallChunk)) terms.chunk_elements = size;
  if (header.payload_bytes == sizeof offer.part) terms.part = offer.part;
  return terms;
}

void Engine::JudgeOffer(Time now, const FrameArrived& event, Effects& effects) {
  const Header& offer = event.header;
  Exchange::Terms terms = TermsOf(event);
  const bool possible =
      Exchange::Fits(terms, grid_) && (terms.part || offer.payload_bytes == 0) &&
      (!terms.momentum || (round_ && round_->momentum() && offer.kind != Kind::kOfferInPlace));
  if (offer.exchange.active != event.peer || !possible) {
    ++counts_.rejected;
    return Send(event.peer, Kind::kAbort, offer, effects);
  }
  if (exchange_ && exchange_->terms().peer == event.peer && !exchange_->terms().begun_here) {
    // The peer offers again, so the exchange that still looks open here is over at its end.
    exchange_->OnLost();
    Close(now, Cause::kTold, effects);
  }
  const bool willing = !idle_ && !stopping_ && view_.side == Side::kPassive &&
                       sampler_.Contains(event.peer) &&
                       (!round_ || finishing_ || round_->MayAccept(event.peer));
  // To average together, our end of the link must be open too. If it is not yet, it soon will be:
  // answer Busy.
  const bool ready = terms.way != Exchange::Way::kTogether || WayTo(event.peer) == terms.way;
  if (exchange_ ||
      (willing && (held_ || !ready || !MayPairWith(now, event.peer) || !MayMix(offer)))) {
    pairing_.OnDeclined(now, event.peer);
    return Send(event.peer, Kind::kBusy, offer, effects);
  }
  if (!willing) return Send(event.peer, Kind::kRefuse, offer, effects);
  Limit(now, terms);
  exchange_.emplace(terms, grid_, now, TimeoutFor(event.peer), effects);
}

// A frame of an exchange that has ended is normal, and an Accept asks for another offer. A frame of
// an exchange that never existed is rejected.
void Engine::JudgeStray(const FrameArrived& event, Effects& effects) {
  const ExchangeId& id = event.header.exchange;
  const bool theirs = id.active == event.peer;
  const bool mine = id.active == member_ && id.counter <= offers_;
  if (mine && !round_ && event.header.kind == Kind::kAccept) {
    askers_.insert(event.peer);
    if (event.header.leaves) pairing_.OnLeaves(event.peer);
  }
  if (theirs || mine) return;
  ++counts_.rejected;
  if (event.header.kind != Kind::kAbort) Send(event.peer, Kind::kAbort, event.header, effects);
}

void Engine::On(Time now, const AverageMoved& event, Effects&) {
  GRAPEVINE_CHECK(exchange_.has_value());
  exchange_->OnMoved(now, event.elements);
}

void Engine::On(Time now, const ChunkMixed& event, Effects& effects) {
  GRAPEVINE_CHECK(exchange_.has_value());
  exchange_->OnMoved(now);
  exchange_->OnMixed(event.sums, effects);
  if (exchange_->ended()) Close(now, Cause::kTold, effects);
}

void Engine::On(Time now, const ChunkSpoilt&, Effects& effects) {
  GRAPEVINE_CHECK(exchange_.has_value());
  ++counts_.rejected;
  exchange_->GiveUp(effects);
  Close(now, Cause::kLoss, effects);
}

void Engine::On(Time now, const ExchangeBarred&, Effects& effects) {
  GRAPEVINE_CHECK(exchange_.has_value());
  exchange_->GiveUp(effects);
  Close(now, Cause::kLoss, effects);
}

void Engine::On(Time, const PeerReached& event, Effects&) {
  ways_.erase(event.peer);
  if (event.way != Exchange::Way::kByChunks) ways_[event.peer] = event;
}

Exchange::Way Engine::WayTo(MemberId peer) const {
  const auto found = ways_.find(peer);
  return found == ways_.end() ? Exchange::Way::kByChunks : found->second.way;
}

void Engine::On(Time now, const PeerProgressed& event, Effects&) {
  if (!exchange_ || exchange_->terms().peer != event.peer) return;
  if (exchange_->terms().way == Exchange::Way::kByChunks) exchange_->OnMoved(now);
}

void Engine::On(Time now, const PeerLost& event, Effects& effects) {
  ways_.erase(event.peer);
  takes_small_chunks_.erase(event.peer);
  accepted_.erase(event.peer);
  if (round_) round_->OnLost(now, event.peer, effects);
  if (exchange_ && exchange_->terms().peer == event.peer) {
    exchange_->OnLost();
    Close(now, Cause::kLoss, effects);
  } else {
    sampler_.OnLost(event.peer, now);
  }
}

void Engine::On(Time now, const PeerRejected& event, Effects& effects) {
  ++counts_.rejected;
  if (event.peer != 0) On(now, PeerLost{event.peer}, effects);
}

void Engine::On(Time, const Tick&, Effects&) {}

void Engine::ApplyView(Time now, const View& view, Effects& effects) {
  for (const Neighbour& old : view_.neighbours) leaving_.try_emplace(old.member, now + kLinger);
  for (const Neighbour& neighbour : view.neighbours) {
    leaving_.erase(neighbour.member);
    // Only the active side opens streams.
    if (view.side != Side::kActive) continue;
    effects.Add(Effect::Kind::kSetAddress, neighbour.member, {}, neighbour.address);
  }
  sampler_.SetNeighbours(view.neighbours);
  pairing_.SetView(view);
  view_ = view;
  if (round_) round_->SetView(now, view, effects);
}

void Engine::ForgetRemoved(Time now, Effects& effects) {
  for (auto it = leaving_.begin(); it != leaving_.end();) {
    if (it->second > now) {
      ++it;
      continue;
    }
    effects.Add(Effect::Kind::kForget, it->first);
    if (round_) round_->OnLost(now, it->first, effects);
    ways_.erase(it->first);
    takes_small_chunks_.erase(it->first);
    fitter_.Forget(it->first);
    accepted_.erase(it->first);
    it = leaving_.erase(it);
  }
}

void Engine::Close(Time now, Cause cause, Effects& effects) {
  GRAPEVINE_CHECK(exchange_->ended());
  parts_.OnReached(exchange_->reached());
  on_exchange_(*exchange_, now);
  CountOutcome(now, *exchange_, counts_);
  NotePeer(now, cause, *exchange_);
  if (exchange_->terms().begun_here && !finishing_) fitter_.OnEnded(*exchange_);
  if (policy_.adapts() && !finishing_) NotePairing(now, *exchange_, effects);
  if (round_) NoteRound(now, *exchange_, effects);
  effects.Add(Effect::Kind::kLetGo, exchange_->terms().peer);
  using Outcome = Exchange::Outcome;
  const bool cut_off =
      exchange_->outcome() == Outcome::kTimedOut || exchange_->outcome() == Outcome::kTorn;
  if (exchange_->terms().way == Exchange::Way::kTogether && cut_off) {
    // The other end may still be averaging: closing the link keeps it from waiting for us.
    effects.Add(Effect::Kind::kCloseLink, exchange_->terms().peer);
    ways_.erase(exchange_->terms().peer);
  }
  exchange_.reset();
  if (next_view_) {
    const View view = *std::exchange(next_view_, std::nullopt);
    ApplyView(now, view, effects);
  }
  const bool wants = (parting_.has_begun() && !counts_.parted) || (hand_over_.asks() && !stopped());
  if (wants && view_.side == Side::kPassive) AskForOffer(now, effects);
}

void Engine::NotePairing(Time now, const Exchange& exchange, Effects& effects) {
  for (const MemberId peer : pairing_.OnEnded(now, exchange)) {
    Send(peer, Kind::kReady, {.exchange = {.active = member_}}, effects);
  }
}

void Engine::NoteParting(const Exchange& exchange) {
  const wire::Range mixed = exchange.MixedRange();
  counts_.parted |=
      parting_.OnCompleted(exchange.begun_at(), mixed.offset, mixed.offset + mixed.elements,
                           view_.neighbours) == grid_.elements;
}

void Engine::NoteRound(Time now, const Exchange& exchange, Effects& effects) {
  const MemberId peer = exchange.terms().peer;
  switch (exchange.outcome()) {
    case Exchange::Outcome::kCompleted:
    case Exchange::Outcome::kTorn:
      return round_->OnExchanged(now, peer, effects);
    case Exchange::Outcome::kRefused:
      return round_->OnRefused(peer);
    default:
      return;  // to be tried again
  }
}

void Engine::NotePeer(Time now, Cause cause, const Exchange& exchange) {
  const MemberId peer = exchange.terms().peer;
  switch (exchange.outcome()) {
    case Exchange::Outcome::kCompleted: {
      if (const auto way = ways_.find(peer); way != ways_.end()) way->second.connects = false;
      sampler_.OnCompleted(peer, now - exchange.begun_at());
      NoteParting(exchange);
      awaits_until_.reset();
      hand_over_.OnCompleted(peer, exchange.begun_at());
      askers_.erase(peer);
      // Its next request may come only after the next offer, whose part it would then miss.
      if (exchange.terms().begun_here && pairing_.Leaves(peer)) askers_.insert(peer);
      if (!exchange.terms().begun_here) accepted_[peer] = exchange.terms().id;
      // A lossy exchange, or one of a part, cannot tell how equal the models are.
      const bool equal = counts_.peer_distance <= kSettledRatio * counts_.weights_norm;
      if (finishing_) {
        sampler_.SetSettled(peer, equal && exchange.terms().encoding == Encoding::kFloat32 &&
                                      exchange.MixedElements() == grid_.elements);
      }
      return;
    }
    case Exchange::Outcome::kBusy:
      return sampler_.OnBusy(peer, now);
    case Exchange::Outcome::kRefused:
      if (!round_) sampler_.OnRefused(peer, now);  // else the peer says when it is ready
      return;
    default:
      break;
  }
  if (cause == Cause::kSilence) sampler_.OnTimeout(peer, now);
  if (cause == Cause::kLoss) sampler_.OnLost(peer, now);
}

Duration Engine::TimeoutFor(MemberId peer) const {
  const auto way = ways_.find(peer);
  const bool connects = way != ways_.end() && way->second.connects;
  return std::max(least_timeout_, connects ? AdaptiveTimeout::kMost : sampler_.TimeoutFor(peer));
}

bool Engine::IsUrgent() const {
  return finishing_ || held_ || stopped() || parting_.has_begun() || next_view_ ||
         pairing_.HasLeaver();
}

bool Engine::WantsExchange() const {
  if (round_ && !finishing_) return round_->WantsExchange();
  return (starved_ && !rare_) || finishing_ || debt_ >= 1 || hand_over_.wanted() ||
         fitter_.in_the_middle() || !askers_.empty() || (parting_.has_begun() && !counts_.parted);
}

bool Engine::MayOffer() const {
  return !exchange_ && !held_ && !idle_ && !stopping_ && member_ != 0 &&
         view_.side == Side::kActive && WantsExchange();
}

Time Engine::TryOffer(Time now, Effects& effects) {
  const auto pick = sampler_.Pick(now, finishing_, [this, now](MemberId peer) {
    if (!MayPairWith(now, peer)) return false;
    if (!askers_.empty()) return askers_.contains(peer);
    return finishing_ || (round_ ? round_->MayOffer(peer) : !Repeats(peer));
  });
  if (const Time* later = std::get_if<Time>(&pick)) {
    return std::exchange(askers_, {}).empty() ? std::min(*later, pairing_.WakeAt(now)) : now;
  }
  const MemberId peer = std::get<MemberId>(pick);
  askers_.erase(peer);
  const Exchange::Way way = WayTo(peer);
  const bool whole = way == Exchange::Way::kInPlace || finishing_;
  const bool by_chunks = way == Exchange::Way::kByChunks;
  Exchange::Terms terms{
      .id = {.active = member_, .counter = ++offers_},
      .peer = peer,
      .begun_here = true,
      .way = way,
      .ahead = by_chunks && sampler_.HasCompletedLast(peer),
      .momentum = round_ && !whole && round_->SharesMomentum(peer),
      .period = policy_.Period(sampler_.step_took()),
      .trained = trained_,
      .edits = finishing_ || parting_.has_begun() ? EditOrder{.passed = UINT32_MAX} : edits_};
  const auto answer = takes_small_chunks_.find(peer);
  const bool asked = answer != takes_small_chunks_.end();
  const std::optional<Duration> round_trip = round_trip_(peer);
  terms.window_bytes = Exchange::WindowBytes(round_trip);
  if (by_chunks && has_small_chunks_ && round_trip && (!asked || answer->second)) {
    terms.chunk_elements = kSmallChunk;
    terms.ahead &= asked;  // what is sent ahead must be what the peer takes
  }
  if (!whole) fitter_.Fit(policy_, sampler_.step_took(), terms);
  Limit(now, terms);
  exchange_.emplace(terms, grid_, now,
                    way == Exchange::Way::kInPlace ? least_timeout_ : TimeoutFor(peer), effects);
  return exchange_->deadline();
}

void Engine::RefreshCounts() {
  counts_.view_epoch = view_.epoch;
  counts_.link = view_.side == Side::kActive ? fitter_.slowest() : std::nullopt;
  counts_.neighbours = view_.neighbours.size();
  counts_.settled = finishing_ && view_.epoch > 0 && sampler_.AllSettled();
}

}  // namespace grapevine::gossip
