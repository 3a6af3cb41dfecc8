#include "worker/gossip/tree_average.h"

#include <algorithm>
#include <utility>

#include "worker/wire/average.h"

namespace grapevine::gossip {
namespace {

constexpr Duration kGreetAgain = 100ms;
constexpr Duration kStopWithin = 1s;

}  // namespace

TreeAverage::TreeAverage(const wire::ChunkGrid& grid, Duration least_timeout, bool awaits_call)
    : grid_(grid), least_timeout_(least_timeout), awaits_call_(awaits_call) {}

void TreeAverage::SetIdentity(MemberId member) {
  member_ = member;
  has_place_ = false;
  place_ = {};
  owed_ = false;
  called_ = false;
  last_ = false;
  stop_by_ = Time::max();
  pass_.reset();
  below_.clear();
  heard_.clear();
  away_.clear();
  greet_at_.clear();
}

TreeAverage::Effects TreeAverage::SetPlace(Time now, Side side, const TreePlace& place) {
  Effects effects;
  if (has_place_ && side_ == side && place_ == place) return effects;
  if (pass_ && place_.above != place.above) {
    owed_ = owed_ || pass_->owed;
    EndEarly(effects);
  }
  has_place_ = true;
  placed_at_ = now;
  side_ = side;
  place_ = place;
  std::erase_if(away_, [&](MemberId id) { return !IsNeighbour(id); });
  greet_at_.clear();
  const auto meet = [&](MemberId id) {
    if (!heard_.contains(id) || away_.contains(id)) greet_at_[id] = now;
  };
  if (place_.above != 0) meet(place_.above);
  for (const MemberId id : place_.below) {
    meet(id);
    below_[id];
  }
  for (auto& [id, below] : below_) {
    const bool was_in_tree = below.in_tree;
    below.in_tree = std::ranges::contains(place_.below, id);
    if (!was_in_tree || below.in_tree) continue;
    LeaveOut(id, below, /*tell=*/true, effects);
    below.since = now;
  }
  Advance(now, effects);
  return effects;
}

TreeAverage::Effects TreeAverage::SetResting(Time now, bool resting) {
  Effects effects;
  resting_ = resting;
  Advance(now, effects);
  return effects;
}

TreeAverage::Effects TreeAverage::Begin(Time now) {
  Effects effects;
  const bool alone = place_.above == 0 && place_.below.empty();
  if (alone || stop_by_ != Time::max()) return effects;
  owed_ = true;
  Advance(now, effects);
  return effects;
}

TreeAverage::Effects TreeAverage::BeginLast(Time now) {
  last_ = true;
  return Begin(now);
}

TreeAverage::Effects TreeAverage::Stop(Time now) {
  Effects effects;
  if (stop_by_ != Time::max()) return effects;
  stop_by_ = now + kStopWithin;
  owed_ = false;
  if (pass_) pass_->owed = false;
  for (auto& [id, below] : below_) {
    if (!below.in_pass) LeaveOut(id, below, /*tell=*/true, effects);
  }
  return effects;
}

TreeAverage::Effects TreeAverage::OnFrame(Time now, MemberId peer, const Header& header,
                                          bool sound) {
  Effects effects;
  heard_.insert(peer);
  away_.erase(peer);
  greet_at_.erase(peer);
  bool fine = true;
  switch (header.kind) {
    case Kind::kCall:
      OnCall(peer, header, effects);
      break;
    case Kind::kSum:
      fine = OnSum(now, peer, header, sound, effects);
      break;
    case Kind::kMean:
      fine = OnMean(now, peer, header, sound, effects);
      break;
    default:
      OnLeaveOut(peer, header.exchange, effects);
      break;
  }
  if (!fine) ++counts_.rejected;
  Advance(now, effects);
  return effects;
}

std::vector<MemberId> TreeAverage::OnProgress(Time now, MemberId peer) {
  if (!IsNeighbour(peer)) return {};
  if (pass_) pass_->moved_at = now;
  std::vector<MemberId> others = place_.below;
  if (place_.above != 0) others.push_back(place_.above);
  std::erase(others, peer);
  return others;
}

TreeAverage::Effects TreeAverage::OnLost(Time now, MemberId peer) {
  Effects effects;
  const bool was_heard = heard_.erase(peer) > 0;
  if (IsNeighbour(peer)) {
    greet_at_[peer] = now + kGreetAgain;
    if (!was_heard && now < placed_at_ + kViewLag) return effects;
    away_.insert(peer);
  }
  const auto found = below_.find(peer);
  if (found != below_.end()) LeaveOut(peer, found->second, /*tell=*/false, effects);
  if (pass_ && pass_->above == peer) {
    pass_->above = 0;  // its stream is gone, so it gets no LeaveOut
    EndEarly(effects);
  }
  Advance(now, effects);
  return effects;
}

TreeAverage::Effects TreeAverage::GiveUp(Time now, const TreeEffect& last) {
  Effects effects;
  if (pass_) {
    EndEarly(effects);
  } else {
    // It was the root's mean of the last chunk, with which the pass counted as completed.
    --counts_.completed;
    ++counts_.missed;
    for (const ExchangeId& pass : last.below) {
      Send(Kind::kLeaveOut, pass.active, pass, effects);
      effects.push_back(
          {.kind = TreeEffect::Kind::kForget, .peer = pass.active, .header = {}, .below = {}});
    }
    effects.push_back({.kind = TreeEffect::Kind::kLetGo, .header = {}, .below = {}});
  }
  Advance(now, effects);
  return effects;
}

TreeAverage::Effects TreeAverage::OnTime(Time now) {
  Effects effects;
  for (auto it = below_.begin(); it != below_.end();) {
    auto& [id, below] = *it;
    if (has_place_ && !below.in_tree && below.since + kViewLag <= now) {
      LeaveOut(id, below, /*tell=*/true, effects);
      it = below_.erase(it);
    } else {
      ++it;
    }
  }
  if (pass_ && Deadline() <= now) OnDeadline(now, effects);
  Advance(now, effects);
  return effects;
}

Time TreeAverage::wake_at() const {
  if (MayBegin() || MaySum()) return {};
  Time at = pass_ ? Deadline() : Time::max();
  if (side_ == Side::kActive) {
    for (const auto& [peer, greet_at] : greet_at_) at = std::min(at, greet_at);
  }
  for (const auto& [id, below] : below_) {
    if (has_place_ && !below.in_tree) at = std::min(at, below.since + kViewLag);
  }
  return at;
}

void TreeAverage::Send(Kind kind, MemberId peer, const ExchangeId& id, Effects& effects) {
  effects.push_back({.kind = TreeEffect::Kind::kSend,
                     .peer = peer,
                     .header = {.kind = kind, .exchange = id},
                     .below = {}});
}

void TreeAverage::Greet(MemberId peer, Effects& effects) const {
  Send(Kind::kCall, peer, {.active = member_, .counter = 0}, effects);
}

bool TreeAverage::IsNeighbour(MemberId id) const {
  return id == place_.above || std::ranges::contains(place_.below, id);
}

void TreeAverage::SetAway(Time now, MemberId peer) {
  away_.insert(peer);
  greet_at_[peer] = now + kGreetAgain;
}

// Sums one chunk at most: the transport sends between calls, so the first chunk does not wait until
// the eighth is ready.
void TreeAverage::Advance(Time now, Effects& effects) {
  for (auto& [peer, greet_at] : greet_at_) {
    if (side_ == Side::kPassive || greet_at > now) continue;
    greet_at = now + kGreetAgain;
    Greet(peer, effects);
  }
  if (MayBegin()) BeginPass(now, effects);
  if (MaySum()) Sum(now, effects);
}

bool TreeAverage::MayBegin() const {
  return !pass_ && has_place_ && stop_by_ == Time::max() && (owed_ || (resting_ && IsCalled()));
}

bool TreeAverage::IsCalled() const {
  return called_ || std::ranges::any_of(below_, [](const auto& entry) {
           return entry.second.in_tree && entry.second.pass != 0;
         });
}

void TreeAverage::BeginPass(Time now, Effects& effects) {
  pass_ = Pass{.number = ++passes_,
               .above = away_.contains(place_.above) ? 0 : place_.above,
               .owed = std::exchange(owed_, false),
               .called = std::exchange(called_, false),
               .begun_at = now,
               .moved_at = now};
  bool alone = pass_->above == 0;
  for (auto& [id, below] : below_) {
    below.in_pass = below.in_tree && !away_.contains(id);
    below.called = false;
    alone = alone && !below.in_pass;
  }
  if (alone) {
    ++counts_.missed;
    pass_.reset();
    return;
  }
  CallBelow(effects);
}

void TreeAverage::CallBelow(Effects& effects) {
  if (!pass_) return;
  for (auto& [id, below] : below_) {
    if (!below.in_pass || below.pass != 0 || below.called || !heard_.contains(id)) continue;
    below.called = true;
    Send(Kind::kCall, id, {.active = member_, .counter = pass_->number}, effects);
  }
}

// Whether the next sum lacks only what members below have to send.
bool TreeAverage::AwaitsBelow() const {
  if (!pass_ || pass_->summed == grid_.chunks() || pass_->summed >= pass_->taken + kWindow) {
    return false;
  }
  return std::ranges::any_of(below_, [&](const auto& entry) {
    return entry.second.in_pass && entry.second.arrived <= pass_->summed;
  });
}

bool TreeAverage::MaySum() const {
  return pass_ && pass_->summed < grid_.chunks() && pass_->summed < pass_->taken + kWindow &&
         !AwaitsBelow() &&
         (pass_->above == 0 ||
          (heard_.contains(pass_->above) && (pass_->called || called_ || !awaits_call_)));
}

void TreeAverage::Add(uint32_t chunk, MemberId peer, Below& below, Effects& effects) {
  pass_->in_sums[chunk % kWindow] += below.members.front();
  below.members.pop_front();
  effects.push_back(
      {.kind = TreeEffect::Kind::kAdd, .peer = peer, .header = {.chunk = chunk}, .below = {}});
}

void TreeAverage::Sum(Time now, Effects& effects) {
  const bool root = pass_->above == 0;
  const uint32_t chunk = pass_->summed++;
  pass_->moved_at = now;
  for (auto& [id, below] : below_) {
    if (below.in_pass && !below.members.empty()) Add(chunk, id, below, effects);
  }
  const uint32_t members = 1 + std::exchange(pass_->in_sums[chunk % kWindow], 0);
  const auto counted = static_cast<uint16_t>(std::min<uint32_t>(members, UINT16_MAX));
  TreeEffect& effect = effects.emplace_back();
  effect.kind = root ? TreeEffect::Kind::kMean : TreeEffect::Kind::kSum;
  effect.peer = pass_->above;
  if (root) effect.below = PassesBelow();
  effect.header = {.kind = root ? Kind::kMean : Kind::kSum,
                   .members = counted,
                   .chunk = chunk,
                   .exchange = {.active = member_, .counter = pass_->number},
                   .payload_bytes = static_cast<uint32_t>(
                       wire::PayloadBytes(Encoding::kFloat32, grid_.ElementsOf(chunk)))};
  if (root) Taken(now, counted);
}

std::vector<ExchangeId> TreeAverage::PassesBelow() const {
  std::vector<ExchangeId> passes;
  for (const auto& [id, below] : below_) {
    if (below.in_pass) passes.push_back({.active = id, .counter = below.pass});
  }
  return passes;
}

void TreeAverage::Taken(Time now, uint16_t members) {
  if (pass_->taken == 0) pass_->flows_since = now;
  pass_->moved_at = now;
  pass_->members = std::min(pass_->members, members);
  if (++pass_->taken < grid_.chunks()) return;
  ++counts_.completed;
  counts_.members = pass_->members;
  last_took_ = now - pass_->begun_at;
  timeout_.OnCompleted(now - pass_->flows_since);
  lag_ = (now - pass_->flows_since) * std::min(kWindow, pass_->taken) / pass_->taken;
  for (auto& [id, below] : below_) {
    if (!below.in_pass) continue;
    below.ended = below.pass;
    below.pass = 0;
    below.arrived = 0;
    below.in_pass = false;
  }
  // A Call that came meanwhile was for this pass: streams keep the order.
  if (pass_->above != 0) called_ = false;
  pass_.reset();
}

void TreeAverage::EndEarly(Effects& effects) {
  const ExchangeId id{.active = member_, .counter = pass_->number};
  if (pass_->above != 0 && pass_->summed > 0) Send(Kind::kLeaveOut, pass_->above, id, effects);
  for (auto& [member, below] : below_) {
    if (below.in_pass) LeaveOut(member, below, /*tell=*/true, effects);
  }
  effects.push_back({.kind = TreeEffect::Kind::kLetGo, .header = {}, .below = {}});
  ++counts_.missed;
  pass_.reset();
}

void TreeAverage::OnCall(MemberId peer, const Header& header, Effects& effects) {
  if (header.exchange.counter == 0) {
    if (side_ == Side::kPassive) Greet(peer, effects);
  } else if (peer == place_.above) {
    called_ = true;
  }
  CallBelow(effects);  // the peer may be one that could not be reached before
}

bool TreeAverage::HasPayloadOf(const Header& header) const {
  return header.encoding == Encoding::kFloat32 && header.chunk < grid_.chunks() &&
         header.payload_bytes ==
             wire::PayloadBytes(Encoding::kFloat32, grid_.ElementsOf(header.chunk));
}

bool TreeAverage::OnSum(Time now, MemberId peer, const Header& header, bool sound,
                        Effects& effects) {
  const auto [found, is_new] = below_.try_emplace(peer);
  Below& below = found->second;
  if (is_new) below.since = now;
  const uint64_t pass = header.exchange.counter;
  if (pass <= below.ended) return true;  // it was left out
  if (pass != below.pass) {
    // It has begun another pass, and waits no longer for the mean of the one before.
    if (below.pass != 0) LeaveOut(peer, below, /*tell=*/false, effects);
    below.pass = pass;
  }
  const uint32_t taken = below.in_pass ? pass_->taken : 0;
  const bool fits = header.exchange.active == peer && header.chunk == below.arrived &&
                    header.chunk < taken + kWindow && HasPayloadOf(header) && sound;
  if (!fits || stop_by_ != Time::max()) {
    LeaveOut(peer, below, /*tell=*/true, effects);
    return fits;
  }
  const bool at_once = below.in_pass && below.members.empty();
  ++below.arrived;
  below.members.push_back(header.members);
  if (below.in_pass) pass_->moved_at = now;
  effects.push_back({.kind = TreeEffect::Kind::kKeep, .peer = peer, .header = header, .below = {}});
  if (at_once) Add(header.chunk, peer, below, effects);
  return true;
}

bool TreeAverage::OnMean(Time now, MemberId peer, const Header& header, bool sound,
                         Effects& effects) {
  const ExchangeId& id = header.exchange;
  if (!pass_ || peer != pass_->above || id.counter != pass_->number || id.active != member_) {
    return id.active == member_ && id.counter <= passes_;  // of a pass that has ended
  }
  if (header.chunk != pass_->taken || pass_->taken >= pass_->summed || !HasPayloadOf(header) ||
      !sound) {
    EndEarly(effects);
    return false;
  }
  TreeEffect& effect = effects.emplace_back();
  effect.kind = TreeEffect::Kind::kTake;
  effect.header = header;
  effect.below = PassesBelow();
  Taken(now, header.members);
  return true;
}

void TreeAverage::OnLeaveOut(MemberId peer, const ExchangeId& id, Effects& effects) {
  if (pass_ && peer == pass_->above && id.active == member_ && id.counter == pass_->number) {
    pass_->above = 0;  // it has sent LeaveOut itself, so it gets none
    return EndEarly(effects);
  }
  const auto found = below_.find(peer);
  if (found == below_.end() || id.active != peer || id.counter != found->second.pass) return;
  LeaveOut(peer, found->second, /*tell=*/false, effects);
}

void TreeAverage::LeaveOut(MemberId peer, Below& below, bool tell, Effects& effects) {
  below.in_pass = false;
  if (below.pass == 0) return;
  if (tell) {
    Send(Kind::kLeaveOut, peer, {.active = peer, .counter = below.pass}, effects);
  }
  effects.push_back({.kind = TreeEffect::Kind::kForget, .peer = peer, .header = {}, .below = {}});
  below.ended = below.pass;
  below.pass = 0;
  below.arrived = 0;
  below.members.clear();
}

Time TreeAverage::Deadline() const {
  Duration timeout = TimeoutForSlow(last_took_);
  if (pass_->summed > 0 && AwaitsBelow()) {
    timeout = std::max(least_timeout_, last_ ? AdaptiveTimeout::kMost : timeout_.deadline());
  } else if (last_) {
    timeout += grid_.chunks() * kSlowChunk;
  }
  return std::min(stop_by_, pass_->moved_at + timeout);
}

void TreeAverage::OnDeadline(Time now, Effects& effects) {
  if (stop_by_ <= now || !AwaitsBelow()) {
    if (pass_->above != 0) SetAway(now, pass_->above);
    return EndEarly(effects);
  }
  if (pass_->summed > 0) timeout_.OnTimeout();
  for (auto& [id, below] : below_) {
    if (!below.in_pass || below.arrived > pass_->summed) continue;
    SetAway(now, id);
    LeaveOut(id, below, /*tell=*/true, effects);
  }
  pass_->moved_at = now;
}

}  // namespace grapevine::gossip
