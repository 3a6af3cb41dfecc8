#include "worker/gossip/peer_sampler.h"

#include <algorithm>

namespace grapevine::gossip {
namespace {

constexpr Duration kBusyLeast = 200us;
constexpr Duration kBusyMost = 100ms;
constexpr Duration kRefusedFirst = 20ms;
constexpr Duration kRefusedMost = 1s;
constexpr Duration kLostFirst = 200ms;
constexpr Duration kLostMost = 5s;
// As long as a silent member can stay in the roster, so that a stopped one causes only one timeout.
constexpr Duration kTimeoutAlone = 5s;

// How often the slowest neighbour is picked, compared with the fastest.
constexpr double kLeastOften = 0.05;

Duration Doubled(Duration first, int times, Duration most) {
  Duration duration = first;
  for (int i = 0; i < times && duration < most; ++i) duration *= 2;
  return std::min(duration, most);
}

}  // namespace

void PeerSampler::SetNeighbours(std::span<const Neighbour> neighbours) {
  std::map<MemberId, Peer> kept;
  for (const Neighbour& neighbour : neighbours) {
    Peer& peer = kept[neighbour.member];
    if (const Peer* known = Find(neighbour.member)) peer = *known;
    if (peer.refusals > 0) peer.alone_until = Time::min();
    peer.refusals = 0;
  }
  peers_ = std::move(kept);
}

std::variant<MemberId, Time> PeerSampler::Pick(Time now, bool unsettled_first,
                                               const std::function<bool(MemberId)>& allowed) {
  std::vector<MemberId> any, unsettled;
  Time next = Time::max();
  for (const auto& [member, peer] : peers_) {
    if (!allowed(member)) continue;
    if (peer.alone_until > now) {
      next = std::min(next, peer.alone_until);
      continue;
    }
    any.push_back(member);
    if (!peer.settled) unsettled.push_back(member);
  }
  const auto& candidates = unsettled_first && !unsettled.empty() ? unsettled : any;
  if (candidates.empty()) return next;
  return PickByTime(candidates);
}

MemberId PeerSampler::PickByTime(const std::vector<MemberId>& candidates) {
  // An exchange that is shorter than a step costs nothing. A new neighbour's is assumed to be.
  const auto cost = [&](MemberId peer) {
    return std::max({step_took_, Find(peer)->least_took, Duration(1)});
  };
  const Duration least = cost(*std::ranges::min_element(candidates, {}, cost));
  std::vector<double> sums;
  for (const MemberId peer : candidates) {
    const double ratio = ToSeconds(least) / ToSeconds(cost(peer));
    sums.push_back((sums.empty() ? 0 : sums.back()) + std::max(kLeastOften, ratio * ratio));
  }
  const auto picked = std::ranges::upper_bound(sums, Random() * sums.back());
  return candidates[std::min<size_t>(picked - sums.begin(), candidates.size() - 1)];
}

void PeerSampler::OnSteps(Time now, uint64_t steps) {
  if (stepped_at_) {
    Duration took = (now - *stepped_at_) / static_cast<int64_t>(steps);
    if (step_took_ > Duration()) took = std::min(took, 2 * step_took_);  // a pause is no long step
    step_took_ += (took - step_took_) / 8;
  }
  stepped_at_ = now;
}

Duration PeerSampler::TimeoutFor(MemberId peer) const {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? AdaptiveTimeout::kLeast : found->second.timeout.deadline();
}

Duration PeerSampler::LeastTook(MemberId peer) const {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? Duration() : found->second.least_took;
}

bool PeerSampler::IsResponsive(MemberId peer) const {
  const auto found = peers_.find(peer);
  if (found == peers_.end()) return false;
  const Peer& known = found->second;
  return known.refusals == 0 && known.losses == 0 && !known.timed_out &&
         known.least_took <= step_took_;
}

bool PeerSampler::HasCompletedLast(MemberId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.completed_last;
}

void PeerSampler::OnCompleted(MemberId peer, Duration took) {
  Peer* known = Find(peer);
  if (known == nullptr) return;
  exchange_took_ += (took - exchange_took_) / (exchange_took_ == Duration() ? 1 : 8);
  known->timeout.OnCompleted(took);
  const Duration before = known->least_took;
  known->least_took = before == Duration() ? took : std::min(took, before + before / 8);
  known->alone_until = Time::min();
  known->refusals = 0;
  known->losses = 0;
  known->timed_out = false;
  known->completed_last = true;
}

void PeerSampler::OnBusy(MemberId peer, Time now) {
  Peer* known = Find(peer);
  if (known == nullptr) return;
  // The peer is at a random point of its exchange, on average half-way through.
  // Frequent offers would take much of a link on which exchanges last for seconds.
  const Duration recent = known->timeout.recent();
  const Duration usual =
      std::clamp(recent, kBusyLeast, std::clamp(recent / 6, kBusyMost, 4 * kBusyMost));
  LeaveAlone(*known, now, usual / 4, usual);
}

void PeerSampler::OnFree(MemberId peer) {
  if (Peer* known = Find(peer)) known->alone_until = Time::min();
}

void PeerSampler::OnRefused(MemberId peer, Time now) {
  Peer* known = Find(peer);
  if (known == nullptr) return;
  const Duration alone = Doubled(kRefusedFirst, known->refusals++, kRefusedMost);
  LeaveAlone(*known, now, alone / 2, alone / 2);
}

void PeerSampler::OnLost(MemberId peer, Time now) {
  Peer* known = Find(peer);
  if (known == nullptr) return;
  const Duration alone = Doubled(kLostFirst, known->losses++, kLostMost);
  LeaveAlone(*known, now, alone / 2, alone / 2);
}

void PeerSampler::OnTimeout(MemberId peer, Time now) {
  Peer* known = Find(peer);
  if (known == nullptr) return;
  known->timeout.OnTimeout();
  known->timed_out = true;
  LeaveAlone(*known, now, kTimeoutAlone, kTimeoutAlone / 5);
}

void PeerSampler::SetSettled(MemberId peer, bool settled) {
  if (Peer* known = Find(peer)) known->settled = settled;
}

void PeerSampler::UnsettleAll() {
  for (auto& [member, peer] : peers_) peer.settled = false;
}

bool PeerSampler::AllSettled() const {
  return std::ranges::all_of(peers_, [](const auto& entry) { return entry.second.settled; });
}

PeerSampler::Peer* PeerSampler::Find(MemberId peer) {
  const auto found = peers_.find(peer);
  return found == peers_.end() ? nullptr : &found->second;
}

double PeerSampler::Random() { return static_cast<double>(random_() >> 11) * 0x1p-53; }

void PeerSampler::LeaveAlone(Peer& peer, Time now, Duration least, Duration spread) {
  peer.completed_last = false;
  const auto extra = static_cast<int64_t>(Random() * static_cast<double>(spread.count()));
  // A new, shorter wait never ends a longer one early.
  peer.alone_until = std::max(peer.alone_until, now + least + Duration(extra));
}

}  // namespace grapevine::gossip
