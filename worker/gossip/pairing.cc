#include "worker/gossip/pairing.h"

#include <algorithm>
#include <functional>
#include <utility>

namespace grapevine::gossip {
namespace {

// The ends of shorter exchanges vary enough for partners to change by chance.
constexpr Duration kLeastLong = 20ms;
// Enough for the offer of a neighbour that is free already.
constexpr Duration kLongestPause = 500ms;
// A neighbour that still wants an exchange offers again within this time.
constexpr Duration kOffersAgain = 1s;
constexpr int kMuchSlower = 3;        // times
constexpr int kExchangeOverWait = 4;  // in time, at least

}  // namespace

void Pairing::SetView(const View& view) {
  std::map<MemberId, Peer> kept;
  for (const Neighbour& neighbour : view.neighbours)
    kept[neighbour.member] = peers_[neighbour.member];
  const bool some_left = kept.size() < peers_.size();
  peers_ = std::move(kept);
  if (std::exchange(side_, view.side) != view.side || some_left) until_ = since_;
}

void Pairing::OnDeclined(Time now, MemberId peer) {
  if (const auto found = peers_.find(peer); found != peers_.end()) found->second.declined_at = now;
}

void Pairing::OnLeaves(MemberId peer) {
  if (const auto found = peers_.find(peer); found != peers_.end()) found->second.leaves = true;
}

Time Pairing::WakeAt(Time now) const { return now < until_ ? until_ : Time::max(); }

bool Pairing::Leaves(MemberId peer) const {
  const auto found = peers_.find(peer);
  return found != peers_.end() && found->second.leaves;
}

bool Pairing::HasLeaver() const {
  return std::ranges::any_of(peers_, [](const auto& each) { return each.second.leaves; });
}

bool Pairing::Allows(Time now, MemberId peer) const {
  return now >= until_ || !excluded_.contains(peer) || Leaves(peer);
}

std::vector<MemberId> Pairing::OnEnded(Time now, const Exchange& exchange) {
  const auto found = peers_.find(exchange.terms().peer);
  if (!exchange.accepted() || found == peers_.end()) return {};
  waited_ += std::clamp(exchange.begun_at(), since_, until_) - since_;
  since_ = until_ = now;
  excluded_.clear();
  if (exchange.outcome() != Exchange::Outcome::kCompleted) return {};

  const Duration took = now - exchange.begun_at();
  const auto scaled = [took](auto wanted, auto done) {
    return FromSeconds(ToSeconds(took) * static_cast<double>(wanted) / static_cast<double>(done));
  };
  const wire::Range mixed = exchange.MixedRange();
  const bool by_chunks = exchange.terms().way == Exchange::Way::kByChunks;
  Peer& partner = found->second;
  partner.megabyte.Note(by_chunks ? scaled(1e6, exchange.bytes()) : 1ns);
  partner.exchanged_at = now;
  partner.declined_at = Time::min();
  model_.Note(scaled(elements_, mixed.elements));
  const Duration model = model_.get();
  const bool is_long = (by_chunks || exchange.limit().was_set()) && model_.measured_twice() &&
                       model > std::max(exchange.terms().period / 2, kLeastLong);
  if (!is_long || !HasSimilarLinks()) return {};

  waited_ -= std::min(waited_, took / kExchangeOverWait);
  Duration wait = std::min(took / (2 * kExchangeOverWait), kLongestPause);
  std::vector<MemberId> waiting;
  if (mixed.offset + mixed.elements < elements_) {
    for (const auto& [id, peer] : peers_) excluded_.insert(id);
    excluded_.erase(found->first);
  } else if (side_ == Side::kActive) {
    ExcludeRecent();
    // A shorter wait could miss the end of the others' exchange each time.
    if (waited_ <= model) wait = model;
  } else {
    for (const auto& [id, peer] : peers_) {
      if (peer.declined_at >= now - kOffersAgain) waiting.push_back(id);
    }
    if (!waiting.empty()) excluded_.insert(found->first);
  }
  if (!excluded_.empty()) until_ = now + wait;
  return waiting;
}

bool Pairing::HasSimilarLinks() const {
  Duration least = Duration::max(), most{};
  for (const auto& [id, peer] : peers_) {
    if (!peer.megabyte.measured_twice()) continue;
    least = std::min(least, peer.megabyte.get());
    most = std::max(most, peer.megabyte.get());
  }
  return most / kMuchSlower <= least;
}

// Leaves the half of the neighbours whose last exchange is longest ago.
void Pairing::ExcludeRecent() {
  std::vector<std::pair<Time, MemberId>> partners;
  for (const auto& [id, peer] : peers_) {
    if (peer.exchanged_at != Time::min()) partners.emplace_back(peer.exchanged_at, id);
  }
  std::ranges::sort(partners, std::greater());
  partners.resize(std::min(partners.size(), peers_.size() / 2));
  for (const auto& [exchanged_at, id] : partners) excluded_.insert(id);
}

}  // namespace grapevine::gossip
