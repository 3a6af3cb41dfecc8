#include "tests/simulation/job_world.h"

#include <algorithm>
#include <cmath>

#include "operator/graph/spanning_tree.h"

namespace grapevine::gossip {

// A member's end of the simulated network.
class JobWorld::Port final : public transport::Transport {
 public:
  Port(JobWorld& world, MemberId id) : world_(world), id_(id) {}
  const std::string& address() const override { return address_; }
  void SetIdentity(const transport::Identity& /*identity*/) override {}
  void SetAddress(MemberId /*peer*/, const std::string& /*address*/) override {}
  void Forget(MemberId /*peer*/) override {}
  void Send(MemberId peer, transport::Frame frame) override {
    sent_bytes += static_cast<int64_t>(frame.payload.size());
    world_.Send(id_, peer, std::move(frame));
  }
  void Poll(Time /*deadline*/, std::vector<transport::Event>& /*events*/) override {}
  void Wake() override {}
  transport::Traffic traffic() const override { return {}; }

  int64_t sent_bytes = 0;

 private:
  JobWorld& world_;
  const MemberId id_;
  const std::string address_ = "simulated";
};

struct JobWorld::Member {
  Member(JobWorld& world, MemberId member)
      : id(member),
        port(world, id),
        store(world.options_.grid.elements, world.options_.grid.chunk_elements),
        engine({.seed = world.random_(),
                .policy = world.options_.policy,
                .grid = world.options_.grid,
                .trainer_waits = world.options_.trainer_waits,
                .mixes_momentum = true}),
        driver(port, store, world.options_.policy, AdaptiveTimeout::kLeast),
        pacer(world.options_.policy.pace, /*scripted=*/false, driver) {
    pacer.SetIdentity(id);
  }
  bool owes() const { return driver.average().owes() || engine.OwesNeighbours(); }

  const MemberId id;
  Port port;
  store::HostStore store;
  Engine engine;
  TreeDriver driver;
  Pacer pacer;
  std::map<uint32_t, std::shared_ptr<std::vector<std::byte>>> kept;  // own snapshots, by chunk
  const transport::Frame* frame = nullptr;                           // the one being handled
  std::vector<Event> waiting;                                        // while frozen
  // Payloads of others. Some are sent on, and may outlive the member.
  std::shared_ptr<int64_t> held = std::make_shared<int64_t>(0);
  int64_t most_held = 0;
  Time wake_at = Time::max();   // as the engine says
  Time woken_at = Time::max();  // by an event to come
  bool trains = false;
  bool computes = false;
  bool alive = true;
  bool frozen = false;
};

JobWorld::JobWorld(const Options& options) : options_(options), random_(options.seed) {}
JobWorld::~JobWorld() = default;

void JobWorld::SetGraph(const graph::Graph& graph) {
  ++epoch_;
  std::uniform_real_distribution<float> uniform(-1, 1);
  for (const auto& [id, place] : graph::SpanningTree(graph)) {
    std::unique_ptr<Member>& member = members_[id];
    if (member == nullptr) {
      member = std::make_unique<Member>(*this, id);
      member->store.Apply([&](size_t, std::span<float> weights, std::span<float>) {
        for (float& weight : weights) weight = uniform(random_);
      });
      Happened(*member, IdentityChanged{id});
      Happened(*member, member->pacer.SetResting(now_, false));
    }
    View view{.epoch = epoch_,
              .side = graph.Find(id)->side == api::Side::kActive ? Side::kActive : Side::kPassive,
              .tree = {.above = place.above, .below = place.below}};
    for (const MemberId peer : graph.Neighbours(id)) {
      view.neighbours.push_back({.member = peer, .address = "simulated"});
    }
    Push(now_ + RandomDelay(0s, options_.view_lag), id,
         [this, view = std::move(view)](Member& to) { Happened(to, ViewChanged{view}); });
  }
}

void JobWorld::Train(const std::vector<MemberId>& members, Training training) {
  training_ = std::move(training);
  if (!training_.end) {
    training_.end = [this](MemberId, store::HostStore& store) { store.Apply(RandomUpdate()); };
  }
  for (const MemberId id : members) {
    members_.at(id)->trains = true;
    Advance(*members_.at(id));
  }
}

store::HostStore::Update JobWorld::RandomUpdate() {
  return [this](size_t, std::span<float> weights, std::span<float>) {
    std::uniform_real_distribution<float> uniform(-kMostChange, kMostChange);
    for (float& weight : weights) weight += uniform(random_);
  };
}

void JobWorld::MakeStep(MemberId id) { MakeStep(id, RandomUpdate()); }

void JobWorld::MakeStep(MemberId id, const store::HostStore::Update& update) {
  Member& member = *members_.at(id);
  member.store.Apply(update);
  Advance(member, /*steps=*/1);
}

void JobWorld::MakeSteps() {
  for (const MemberId id : living()) {
    const Member& member = *members_.at(id);
    if (!member.frozen && !member.owes()) MakeStep(id);
  }
}

void JobWorld::SetResting(MemberId id, bool resting) {
  Member& member = *members_.at(id);
  Happened(member, member.pacer.SetResting(now_, resting));
  Advance(member);
}

void JobWorld::Finish(const graph::Graph& graph) {
  for (const auto& [id, place] : graph::SpanningTree(graph)) {
    if (!members_.at(id)->alive) continue;
    Push(now_ + RandomDelay(0s, options_.view_lag), id, [this, place](Member& member) {
      Happened(member, member.pacer.SetResting(now_, true));
      member.pacer.BeginFinish({.above = place.above, .below = place.below});
    });
  }
}

void JobWorld::BreakLink(MemberId a, MemberId b) {
  Link& link = links_[std::minmax(a, b)];
  if (!std::exchange(link.open, false)) return;
  ++link.life;
  TellLost(a, b);
  TellLost(b, a);
}

void JobWorld::Forget(Member& member, MemberId peer) {
  if (member.engine.HasNeighbour(peer)) return;
  member.driver.OnLost(now_, peer);
  Link& link = links_[std::minmax(member.id, peer)];
  if (!std::exchange(link.open, false)) return;
  ++link.life;
  TellLost(peer, member.id);
}

void JobWorld::Kill(MemberId id) {
  Member& member = *members_.at(id);
  member.alive = false;
  member.waiting.clear();
  member.pacer.SetIdentity(id);  // frees what others have sent, which is in their memory
  for (const auto& [ends, link] : links_) {
    if (ends.first == id || ends.second == id) BreakLink(ends.first, ends.second);
  }
}

void JobWorld::Freeze(MemberId id, bool frozen) {
  Member& member = *members_.at(id);
  member.frozen = frozen;
  if (frozen) return;
  for (const Event& event : std::exchange(member.waiting, {})) Handle(event);
  Advance(member);
}

void JobWorld::RunFor(Duration duration) {
  const Time end = now_ + duration;
  while (!events_.empty() && events_.begin()->first <= end) {
    const auto next = events_.extract(events_.begin());
    now_ = next.key();
    Handle(next.mapped());
  }
  now_ = end;
}

bool JobWorld::RunUntilSettled(Duration at_most) {
  const Time end = now_ + at_most;
  while (now_ < end) {
    RunFor(1ms);
    const bool settled = std::ranges::none_of(members_, [](const auto& entry) {
      const Member& member = *entry.second;
      return member.alive && !member.frozen && member.owes();
    });
    if (settled) return true;
  }
  return false;
}

std::vector<MemberId> JobWorld::living() const {
  std::vector<MemberId> living;
  for (const auto& [id, member] : members_) {
    if (member->alive) living.push_back(id);
  }
  return living;
}

const TreeAverage& JobWorld::average(MemberId id) const {
  return members_.at(id)->driver.average();
}

uint32_t JobWorld::equal_members(MemberId id) const {
  return members_.at(id)->pacer.finish().equal_members();
}

const Engine& JobWorld::engine(MemberId id) const { return members_.at(id)->engine; }

store::HostStore& JobWorld::store(MemberId id) { return members_.at(id)->store; }

std::vector<float> JobWorld::WeightsOf(MemberId id) const {
  std::vector<float> weights(options_.grid.elements);
  members_.at(id)->store.Read(weights);
  return weights;
}

std::vector<double> JobWorld::MeanWeights() const {
  const std::vector<MemberId> ids = living();
  std::vector<double> mean(options_.grid.elements);
  for (const MemberId id : ids) {
    const std::vector<float> weights = WeightsOf(id);
    for (size_t i = 0; i < mean.size(); ++i) {
      mean[i] += static_cast<double>(weights[i]) / static_cast<double>(ids.size());
    }
  }
  return mean;
}

double JobWorld::Spread() const {
  const std::vector<double> mean = MeanWeights();
  double spread = 0;
  for (const MemberId id : living()) {
    const std::vector<float> weights = WeightsOf(id);
    for (size_t i = 0; i < mean.size(); ++i) {
      spread = std::max(spread, std::abs(static_cast<double>(weights[i]) - mean[i]));
    }
  }
  return spread;
}

double JobWorld::Variance() const {
  const std::vector<double> mean = MeanWeights();
  const std::vector<MemberId> ids = living();
  double sum = 0;
  for (const MemberId id : ids) {
    const std::vector<float> weights = WeightsOf(id);
    for (size_t i = 0; i < mean.size(); ++i) {
      sum += std::pow(static_cast<double>(weights[i]) - mean[i], 2);
    }
  }
  return sum / static_cast<double>(ids.size());
}

int64_t JobWorld::sent_bytes(MemberId id) const { return members_.at(id)->port.sent_bytes; }

int64_t JobWorld::most_held(MemberId id) const { return members_.at(id)->most_held; }

Duration JobWorld::RandomDelay(Duration least, Duration most) {
  return least + Duration(static_cast<int64_t>(
                     random_() % (static_cast<uint64_t>((most - least).count()) + 1)));
}

void JobWorld::Push(Time at, MemberId to, std::function<void(Member&)> happen) {
  events_.emplace(at, Event{.to = to, .happen = std::move(happen)});
}

void JobWorld::TellLost(MemberId to, MemberId peer) {
  Push(now_ + RandomDelay(options_.least_delay, options_.most_delay), to,
       [this, peer](Member& member) {
         member.driver.OnLost(now_, peer);
         Happened(member, PeerLost{peer});
       });
}

void JobWorld::Send(MemberId from, MemberId to, transport::Frame frame) {
  Link& link = links_[std::minmax(from, to)];
  const bool reachable = members_.contains(to) && members_.at(to)->alive;
  const bool may_open = members_.at(from)->engine.view().side == Side::kActive;
  if (!reachable || (!link.open && !may_open)) return TellLost(from, to);
  link.open = true;
  const Duration delay = RandomDelay(options_.least_delay, options_.most_delay);
  Time& last = link.last[to];
  last = std::max(last, now_ + delay * options_.distance(from, to));
  Push(last, to, [this, from, &link, life = link.life, frame = std::move(frame)](Member& member) {
    if (life == link.life) Arrive(member, from, frame);
  });
}

void JobWorld::Arrive(Member& member, MemberId from, transport::Frame frame) {
  if (!frame.payload.pieces.empty()) {
    member.most_held = std::max(member.most_held, ++*member.held);
    frame.payload.owner = std::shared_ptr<const void>(
        nullptr, [held = member.held, owner = frame.payload.owner](const void*) { --*held; });
  }
  if (member.driver.OnFrame(now_, from, frame)) return;
  member.frame = &frame;
  Happened(member, FrameArrived{.peer = from, .header = frame.header});
  member.frame = nullptr;
}

void JobWorld::Handle(const Event& event) {
  Member& member = *members_.at(event.to);
  if (!member.alive) return;
  if (member.frozen) {
    member.waiting.push_back(event);
    return;
  }
  event.happen(member);
  Advance(member);
}

// As the gossip thread does between two polls.
void JobWorld::Advance(Member& member, uint64_t steps) {
  do {
    Happened(member, StepsMade{steps});
    for (const GossipEvent& event : member.pacer.Advance(now_, steps, member.engine)) {
      Happened(member, event);
    }
    steps = 0;
  } while (std::min(member.wake_at, member.pacer.wake_at()) <= now_);
  const Time wake_at = std::min(member.wake_at, member.pacer.wake_at());
  if (wake_at < member.woken_at) {
    member.woken_at = wake_at;
    Push(wake_at, member.id, [](Member& woken) { woken.woken_at = Time::max(); });
  }
  if (member.trains && !member.computes && !member.owes()) BeginStep(member);
}

void JobWorld::BeginStep(Member& member) {
  member.computes = true;
  training_.begin(member.id, member.store);
  Push(now_ + training_.step_time(member.id), member.id, [this](Member& trained) {
    trained.computes = false;
    training_.end(trained.id, trained.store);
    Advance(trained, /*steps=*/1);
  });
}

void JobWorld::Happened(Member& member, const GossipEvent& event) {
  const Effects effects = member.engine.Step(now_, event);
  member.wake_at = effects.wake_at;
  for (const Effect& effect : effects.list) {
    switch (effect.kind) {
      case Effect::Kind::kSend:
        member.port.Send(effect.peer, {.header = effect.header, .payload = {}});
        break;
      case Effect::Kind::kSendChunk:
        SendChunk(member, effect);
        break;
      case Effect::Kind::kMix:
        Mix(member, effect);
        break;
      case Effect::Kind::kMixedAll:
        member.store.CountExchange();
        break;
      case Effect::Kind::kLetGo:
        member.kept.clear();
        break;
      case Effect::Kind::kForget:
        Forget(member, effect.peer);
        break;
      default:
        break;
    }
  }
}

void JobWorld::SendChunk(Member& member, const Effect& effect) {
  Header header = effect.header;
  const auto own = std::make_shared<std::vector<std::byte>>(header.payload_bytes);
  member.store.Encode(effect.range, header.encoding, *own);
  header.crc32c = wire::Crc32c(*own);
  member.kept[header.chunk] = own;
  member.port.Send(effect.peer, {.header = header, .payload = {.pieces = {*own}, .owner = own}});
}

void JobWorld::Mix(Member& member, const Effect& effect) {
  const Header& header = effect.header;
  const auto own = member.kept.extract(header.chunk).mapped();
  Happened(member, ChunkMixed{member.store.Mix(effect.range, header.encoding, *own,
                                               member.frame->payload.pieces)});
}

}  // namespace grapevine::gossip
