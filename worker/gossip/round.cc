#include "worker/gossip/round.h"

#include <algorithm>
#include <utility>

namespace grapevine::gossip {
namespace {

// A Ready may have been lost with a stream, or come before the peer had its view.
constexpr Duration kRemindAgain = 100ms;

}  // namespace

void Round::SetIdentity(MemberId member) {
  member_ = member;
  awaited_ = false;
  peers_.clear();
  heard_.clear();
}

void Round::SetView(Time now, const View& view, Effects& effects) {
  std::map<MemberId, Peer> kept;
  for (const Neighbour& neighbour : view.neighbours) {
    const auto known = peers_.find(neighbour.member);
    const bool stays = known != peers_.end() && side_ == view.side;
    kept[neighbour.member] = stays ? known->second : Peer{.since = now, .owed = !resting_};
  }
  peers_ = std::move(kept);
  side_ = view.side;
  remind_at_ = now;
  Advance(now, effects);
}

void Round::SetResting(Time now, bool resting, Effects& effects) {
  if (resting_ == resting) return;
  resting_ = resting;
  for (auto& [id, peer] : peers_) peer.owed = false;
  if (resting) {
    remind_at_ = now;
  } else {
    Begin(now, effects);
  }
  Advance(now, effects);
}

void Round::OnStep(Time now, bool exchanges_first, Effects& effects) {
  awaited_ = true;
  exchanges_first_ = exchanges_first;
  Advance(now, effects);
}

void Round::Begin(Time now, Effects& effects) {
  ++number_;
  begun_at_ = now;
  for (auto& [id, peer] : peers_) {
    peer.owed = !peer.away;
    if (side_ == Side::kPassive) Tell(id, effects);
  }
  remind_at_ = now + kRemindAgain;
}

// Begins the next round once the trainer waits and nothing is owed.
void Round::Advance(Time now, Effects& effects) {
  if (awaited_ && !owes()) {
    awaited_ = false;
    last_took_ = now - begun_at_;
    if (!resting_) Begin(now, effects);
  }
  if (remind_at_ <= now) {
    remind_at_ = now + kRemindAgain;
    for (const auto& [id, peer] : peers_) Tell(id, effects);
  }
}

bool Round::owes() const {
  return std::ranges::any_of(peers_, [](const auto& entry) { return entry.second.owed; });
}

void Round::Tell(MemberId peer, Effects& effects) const {
  const Peer& known = peers_.at(peer);
  const bool greets = side_ == Side::kActive && (!known.met || known.away);
  const bool answers = side_ == Side::kPassive && heard_.contains(peer) && (known.owed || resting_);
  if (!greets && !answers) return;
  effects.list.push_back(
      {.kind = Effect::Kind::kSend,
       .peer = peer,
       .header = {.kind = Kind::kReady,
                  .exchange = {.active = member_, .counter = known.owed ? number_ : 0},
                  .momentum = momentum_},
       .address = {}});
}

void Round::OnReady(Time now, MemberId peer, const Header& header, Effects& effects) {
  heard_.insert(peer);
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  Peer& known = found->second;
  known.met = true;
  known.away = false;
  known.momentum = header.momentum;
  if (side_ == Side::kPassive) return Tell(peer, effects);
  known.theirs = header.exchange.counter > 0 ? Theirs::kOwes : Theirs::kRests;
  Advance(now, effects);
}

void Round::OnLost(Time now, MemberId peer, Effects& effects) {
  const bool was_heard = heard_.erase(peer) > 0;
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  Peer& known = found->second;
  if (!was_heard && now < known.since + kViewLag) return;
  known = {.since = known.since, .away = true};
  Advance(now, effects);
}

void Round::OnExchanged(Time now, MemberId peer, Effects& effects) {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return;
  found->second.owed = false;
  found->second.theirs = Theirs::kNothing;
  if (resting_ && side_ == Side::kPassive) Tell(peer, effects);
  Advance(now, effects);
}

void Round::OnRefused(MemberId peer) {
  const auto found = peers_.find(peer);
  if (found != peers_.end()) found->second.theirs = Theirs::kNothing;
}

void Round::OnTime(Time now, Effects& effects) {
  if (awaited() && LatestEnd() <= now) {
    for (auto& [id, peer] : peers_) {
      peer.away = peer.away || peer.owed;
      peer.owed = false;
    }
  }
  Advance(now, effects);
}

bool Round::MayOffer(MemberId peer) const {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return false;
  const Peer& known = found->second;
  return (known.owed && known.theirs != Theirs::kNothing) ||
         (resting_ && known.theirs == Theirs::kOwes);
}

bool Round::MayAccept(MemberId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && (found->second.owed || resting_);
}

bool Round::WantsExchange() const {
  return std::ranges::any_of(peers_, [&](const auto& entry) { return MayOffer(entry.first); });
}

Time Round::LatestEnd() const { return begun_at_ + TimeoutForSlow(last_took_); }

Time Round::wake_at() const {
  const bool reminds = std::ranges::any_of(peers_, [&](const auto& entry) {
    const Peer& peer = entry.second;
    return side_ == Side::kActive ? peer.away || !peer.met : peer.owed;
  });
  return std::min(awaited() ? LatestEnd() : Time::max(), reminds ? remind_at_ : Time::max());
}

}  // namespace grapevine::gossip
