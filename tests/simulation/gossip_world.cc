#include "tests/simulation/gossip_world.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <functional>
#include <numeric>

#include "fmt/format.h"
#include "worker/store/host_store.h"

namespace grapevine::gossip {

GossipWorld::GossipWorld(const Options& options)
    : options_(options), random_(options.seed), expected_sums_(options.grid.elements) {
  for (MemberId id = 1; id <= options.members; ++id) {
    const auto on_exchange = [tell = options.on_exchange, id](const Exchange& each, Time) {
      tell(id, each);
    };
    Member member{.engine = Engine({.seed = random_(),
                                    .policy = options.policy,
                                    .grid = options.grid,
                                    .trained = options.trained,
                                    .on_exchange = on_exchange}),
                  .store = options.make_store
                               ? options.make_store(id)
                               : std::make_unique<store::HostStore>(options.grid.elements,
                                                                    options.grid.chunk_elements),
                  .mixer = nullptr,
                  .waiting = {}};
    member.store->pool().SetThreads(options.threads);
    member.mixer = std::make_unique<ChunkMixer>(*member.store, options.trained);
    AddAtRandom(member, options.spread);
    members_.emplace(id, std::move(member));
    Tell(id, IdentityChanged{id});
  }
}

void GossipWorld::AddAtRandom(Member& member, float most) {
  std::uniform_real_distribution<float> uniform(-most, most);
  std::vector<float> weights(options_.grid.elements);
  member.store->Read(weights);
  for (size_t i = 0; i < weights.size(); ++i) {
    const float before = weights[i];
    weights[i] += uniform(random_);
    expected_sums_[i] += static_cast<double>(weights[i]) - static_cast<double>(before);
  }
  member.store->Load(weights);
}

std::vector<float> GossipWorld::Weights(MemberId id) const {
  std::vector<float> weights(options_.grid.elements);
  members_.at(id).store->Read(weights);
  return weights;
}

void GossipWorld::SetSpeed(MemberId a, MemberId b, double bytes_per_second) {
  LinkOf(a, b).bytes_per_second = bytes_per_second;
}

void GossipWorld::Tell(MemberId id, const GossipEvent& event) { Step(id, event, nullptr); }

void GossipWorld::SetView(MemberId id, Side side, const std::vector<MemberId>& neighbours) {
  View view{.epoch = ++members_.at(id).epoch, .side = side, .neighbours = {}};
  for (MemberId n : neighbours) view.neighbours.push_back({.member = n, .address = "simulated"});
  Tell(id, ViewChanged{view});
}

void GossipWorld::SetBipartite(const std::vector<MemberId>& active,
                               const std::vector<MemberId>& passive) {
  for (MemberId id : active) SetView(id, Side::kActive, passive);
  for (MemberId id : passive) SetView(id, Side::kPassive, active);
}

void GossipWorld::ApplyGradient(MemberId id) {
  Member& member = members_.at(id);
  if (!member.alive || member.frozen) return;
  AddAtRandom(member, 0.01f);
  Tell(id, StepsMade{1});
}

void GossipWorld::BreakLink(MemberId a, MemberId b) {
  Link& link = LinkOf(a, b);
  ++link.life;
  link.last.clear();
  link.free.clear();
  Send(a, b, std::nullopt);
  Send(b, a, std::nullopt);
}

void GossipWorld::Kill(MemberId id) {
  for (const auto& [other, member] : members_) {
    if (other != id) BreakLink(id, other);
  }
  std::ranges::transform(expected_sums_, Weights(id), expected_sums_.begin(), std::minus());
  members_.at(id).alive = false;
}

void GossipWorld::Freeze(MemberId id, bool frozen) {
  Member& member = members_.at(id);
  member.frozen = frozen;
  if (frozen) return;
  for (auto& [from, wire] : std::exchange(member.waiting, {})) Arrive(from, id, wire);
  Tell(id, Tick{});
}

void GossipWorld::RunFor(Duration duration) {
  const Time end = now_ + duration;
  while (violation_.empty()) {
    Time next = deliveries_.empty() ? Time::max() : deliveries_.top().at;
    MemberId sleeper = 0;
    for (const auto& [id, member] : members_) {
      if (member.alive && !member.frozen && member.wake_at < next) {
        next = member.wake_at;
        sleeper = id;
      }
    }
    if (next > end) break;
    now_ = std::max(now_, next);
    if (sleeper != 0) {
      Tell(sleeper, Tick{});
      continue;
    }
    const Delivery delivery = deliveries_.top();
    deliveries_.pop();
    Deliver(delivery);
  }
  now_ = end;
}

std::vector<double> GossipWorld::Sums() const {
  std::vector<double> sums(options_.grid.elements);
  for (const auto& [id, member] : members_) {
    if (member.alive) std::ranges::transform(sums, Weights(id), sums.begin(), std::plus());
  }
  return sums;
}

std::vector<bool> GossipWorld::MixedAtOneEnd() const {
  std::vector<bool> mixed(options_.grid.elements);
  for (const auto& [chunk, elements] : at_one_end_) {
    std::fill_n(mixed.begin() + static_cast<ptrdiff_t>(std::get<2>(chunk)), elements, true);
  }
  return mixed;
}

double GossipWorld::sum() const {
  const std::vector<double> sums = Sums();
  return std::accumulate(sums.begin(), sums.end(), 0.0);
}

double GossipWorld::expected_sum() const {
  return std::accumulate(expected_sums_.begin(), expected_sums_.end(), 0.0);
}

double GossipWorld::Spread() const {
  std::vector<float> least(options_.grid.elements, HUGE_VALF), most(least.size(), -HUGE_VALF);
  double spread = 0;
  for (const auto& [id, member] : members_) {
    if (!member.alive) continue;
    const std::vector<float> weights = Weights(id);
    for (size_t i = 0; i < weights.size(); ++i) {
      least[i] = std::min(least[i], weights[i]);
      most[i] = std::max(most[i], weights[i]);
      spread = std::max<double>(spread, most[i] - least[i]);
    }
  }
  return spread;
}

int64_t GossipWorld::Completed() const {
  int64_t completed = 0;
  for (const auto& [id, member] : members_) completed += member.engine.counts().begun.completed;
  return completed;
}

int64_t GossipWorld::Torn() const {
  int64_t torn = 0;
  for (const auto& [id, member] : members_) torn += member.engine.counts().torn;
  return torn;
}

void GossipWorld::Send(MemberId from, MemberId to, std::optional<Wire> wire) {
  Link& link = LinkOf(from, to);
  const auto spread = static_cast<uint64_t>((options_.most_delay - options_.least_delay).count());
  Time& last = link.last.try_emplace(to, Time{}).first->second;
  const size_t bytes = wire ? wire::HeaderBytes(wire->header.kind) + wire->payload.size() : 0;
  bytes_sent_ += static_cast<int64_t>(bytes);
  Time& free = link.free[to];
  free = std::max(free, now_) + FromSeconds(static_cast<double>(bytes) / link.bytes_per_second);
  last = std::max(
      last, free + options_.least_delay + Duration(static_cast<int64_t>(random_() % (spread + 1))));
  deliveries_.push({.at = last,
                    .order = ++order_,
                    .from = from,
                    .to = to,
                    .link_life = link.life,
                    .wire = std::move(wire)});
}

void GossipWorld::Deliver(const Delivery& delivery) {
  Member& to = members_.at(delivery.to);
  if (!to.alive) {
    if (delivery.wire) Send(delivery.to, delivery.from, std::nullopt);
    return;
  }
  if (!delivery.wire) return Tell(delivery.to, PeerLost{delivery.from});
  if (delivery.link_life != LinkOf(delivery.from, delivery.to).life) return;
  if (to.frozen) {
    to.waiting.emplace_back(delivery.from, *delivery.wire);
    return;
  }
  Arrive(delivery.from, delivery.to, *delivery.wire);
}

void GossipWorld::SendFrame(MemberId from, MemberId to, const transport::Frame& frame) {
  Wire wire{.header = frame.header, .payload = std::vector<std::byte>(frame.payload.size())};
  wire::Gather(frame.payload.pieces, wire.payload);
  Send(from, to, std::move(wire));
}

void GossipWorld::Arrive(MemberId from, MemberId to, const Wire& wire) {
  FrameArrived arrived{.peer = from, .header = wire.header};
  if (wire.header.kind == Kind::kOffer && wire.payload.size() == sizeof arrived.part) {
    std::memcpy(&arrived.part, wire.payload.data(), sizeof arrived.part);
  }
  Step(to, arrived, &wire);
}

void GossipWorld::Step(MemberId id, const GossipEvent& event, const Wire* wire) {
  Member& member = members_.at(id);
  if (!member.alive) return;
  const Effects effects = member.engine.Step(now_, event);
  member.wake_at = std::max(effects.wake_at, now_);
  for (const Effect& effect : effects.list) {
    switch (effect.kind) {
      case Effect::Kind::kSend:
      case Effect::Kind::kSendScales:
        SendFrame(id, effect.peer, member.mixer->FrameOf(effect));
        break;
      case Effect::Kind::kSendChunk: {
        const std::optional<transport::Frame> frame = member.mixer->Snapshot(effect);
        if (!frame) return Fail("no snapshot");
        const uint32_t window = member.engine.exchange()->terms().in_parts ? 64 : Exchange::kWindow;
        member.kept.push(now_);
        if (member.kept.size() > window) Fail("more snapshots than the window");
        SendFrame(id, effect.peer, *frame);
        break;
      }
      case Effect::Kind::kTakeScales:
      case Effect::Kind::kMix:
        if (wire == nullptr) return Fail("a mix without a frame");
        Mix(id, effect, *wire);
        break;
      case Effect::Kind::kLetGo:
        member.mixer->LetGo();
        member.kept = {};
        break;
      default:
        break;
    }
  }
  Check(id);
}

void GossipWorld::Mix(MemberId id, const Effect& effect, const Wire& wire) {
  Member& member = members_.at(id);
  if (effect.kind == Effect::Kind::kMix) {
    if (member.kept.empty()) return Fail("a mix before the own snapshot");
    longest_delay_ = std::max(longest_delay_, now_ - member.kept.front());
    member.kept.pop();
  }
  const std::vector<std::span<const std::byte>> pieces{wire.payload};
  const std::optional<MixResult> sums = member.mixer->Mix(effect, pieces);
  if (!sums) return Tell(id, ChunkSpoilt{});
  const ExchangeId& exchange = wire.header.exchange;
  ++mixed_[{exchange.active, exchange.counter}][id];
  const std::tuple chunk(exchange.active, exchange.counter, effect.range.offset);
  if (effect.kind == Effect::Kind::kMix && at_one_end_.erase(chunk) == 0) {
    at_one_end_[chunk] = effect.range.elements;
  }
  Tell(id, ChunkMixed{*sums});
}

void GossipWorld::Check(MemberId id) {
  const auto& exchange = members_.at(id).engine.exchange();
  if (!exchange) return;
  const Exchange::Terms& terms = exchange->terms();
  if (terms.peer == id) Fail("an exchange with itself");
  if (exchange->deadline() < now_) Fail("an exchange past its deadline");
  const auto mixed = mixed_.find({terms.id.active, terms.id.counter});
  if (mixed != mixed_.end() && mixed->second.size() > 2) Fail("an exchange of three members");
}

void GossipWorld::Fail(const std::string& what) {
  if (violation_.empty()) {
    violation_ =
        fmt::format("{} at {} s, seed {}", what, ToSeconds(now_.time_since_epoch()), options_.seed);
  }
}

}  // namespace grapevine::gossip
