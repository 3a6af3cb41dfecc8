// Exchanges that take several steps.

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/simulation/gossip_world.h"
#include "worker/wire/delta.h"

namespace grapevine::gossip {
namespace {

constexpr wire::ChunkGrid kGrid{.elements = 100'000, .chunk_elements = wire::kChunkElements};
constexpr Duration kStep = 100ms;

struct Network {
  size_t members = 4;
  double steps = 4;  // that the model takes on each link, in Delta3
  Duration delay = 1ms;
};

// The members with odd ids are active. The counts begin once the links are measured.
struct SlowJob {
  explicit SlowJob(const Network& network)
      : world({.seed = 1,
               .members = network.members,
               .grid = kGrid,
               .policy = {.encoding = std::nullopt},
               .least_delay = network.delay,
               .most_delay = network.delay + 1ms,
               .spread = 0.01f,
               .on_exchange = [this](MemberId id, const Exchange& each) { Note(id, each); }}) {
    const auto bytes = static_cast<double>(wire::PayloadBytes(Encoding::kDelta3, kGrid.elements));
    for (MemberId id = 1; id <= network.members; ++id)
      (id % 2 == 1 ? active : passive).push_back(id);
    for (const MemberId a : active) {
      for (const MemberId b : passive)
        world.SetSpeed(a, b, bytes / network.steps / ToSeconds(kStep));
    }
    world.SetBipartite(active, passive);
    Run(200 + 4 * network.steps);
    turns.clear();
    models.clear();
    world.TakeLongestDelay();
  }

  void Run(double steps) {
    for (int step = 0; step < steps; ++step) {
      for (MemberId id = 1; id <= world.size(); ++id) {
        world.Tell(id, StepsMade{1});
        world.RunFor(kStep / world.size());
      }
    }
    EXPECT_EQ(world.violation(), "");
  }

  void Note(MemberId id, const Exchange& exchange) {
    if (exchange.outcome() != Exchange::Outcome::kCompleted) return;
    const wire::Range mixed = exchange.MixedRange();
    turns[id].resize(kGrid.elements / 1000);
    for (size_t i = (mixed.offset + 999) / 1000; i * 1000 < mixed.offset + mixed.elements; ++i) {
      ++turns[id][i];
    }
    models[{id, exchange.terms().peer}] += static_cast<double>(mixed.elements) / kGrid.elements;
  }

  int LeastTurns(MemberId id) const {
    return turns.contains(id) ? std::ranges::min(turns.at(id)) : 0;
  }

  double WorstSum() {
    for (MemberId id = 1; id <= world.size(); ++id) world.Tell(id, StopBegun{});
    world.RunFor(60s);
    const std::vector<double> sums = world.Sums();
    double worst = 0;
    for (size_t i = 0; i < sums.size(); ++i) {
      worst = std::max(worst, std::abs(sums[i] - world.expected_sums()[i]));
    }
    return worst;
  }

  std::vector<MemberId> active, passive;
  std::map<MemberId, std::vector<int>> turns;  // of every thousandth weight
  std::map<std::pair<MemberId, MemberId>, double> models;
  GossipWorld world;
};

TEST(LongExchanges, EachWeightIsMixedWithinAStepOfItsSnapshot) {
  for (const double steps : {2, 4, 12}) {
    SlowJob job({.members = 2, .steps = steps});
    job.Run(80 * steps);
    EXPECT_LT(job.world.TakeLongestDelay() / 1ms, kStep / 1ms) << steps;
    EXPECT_GE(job.LeastTurns(2), 72) << "the link allows 80; " << steps;
    EXPECT_EQ(job.world.Torn(), 0);
    EXPECT_LT(job.WorstSum(), 1e-6);
  }
}

TEST(LongExchanges, ALongRoundTripLeavesTheLinkBusy) {
  SlowJob job({.members = 2, .steps = 16, .delay = 30ms});
  job.Run(20 * 16);
  EXPECT_GE(job.LeastTurns(2), 16) << "the link allows 20";
  EXPECT_LT(job.world.TakeLongestDelay(), 2 * kStep);
}

TEST(LongExchanges, ALongRoundTripDoesNotMakeAFastLinkThin) {
  const SlowJob job({.members = 2, .steps = 0.003, .delay = 25ms});
  EXPECT_EQ(job.world.engine(1).counts().link.value().bytes_per_second, 0);
}

TEST(LongExchanges, PartnersChangeAndEachWeightOfEachMemberHasItsTurn) {
  for (const size_t members : {3, 4, 5, 8}) {
    for (const double steps : {4, 48}) {
      SCOPED_TRACE(testing::Message() << members << " members, " << steps << " steps");
      SlowJob job({.members = members, .steps = steps});
      job.Run(40 * steps);
      const double for_each_pair = 40.0 / static_cast<double>(job.active.size());
      for (const MemberId passive : job.passive) {
        EXPECT_GE(job.LeastTurns(passive), 28) << "the link allows 40";
        for (const MemberId active : job.active) {
          EXPECT_GT((job.models[{active, passive}]), for_each_pair / 4) << active << "-" << passive;
        }
      }
    }
  }
}

TEST(LongExchanges, AMemberThatLeavesDoesNotWaitForItsTurn) {
  for (const auto& [leaver, steps] :
       {std::pair<MemberId, int>(2, 300), {4, 300}, {2, 410}, {4, 410}}) {
    SlowJob job({.steps = 100});
    job.world.Kill(3);
    job.Run(steps);
    while (!job.world.engine(1).exchange() || job.world.engine(1).exchange()->mixed().first > 0)
      job.Run(1);
    job.world.Tell(leaver, LeaveBegun{});
    job.Run(150);
    EXPECT_TRUE(job.world.engine(leaver).counts().parted) << leaver;
  }
}

// Scripts that hand over in parts, on fast links. Each does so at another time of a step.
struct JobInParts {
  static constexpr uint32_t kChunks = 40;

  explicit JobInParts(size_t members)
      : world(
            {.seed = 1,
             .members = members,
             .grid = {.elements = kChunks * wire::kDeltaBlock, .chunk_elements = wire::kDeltaBlock},
             .policy = {.encoding = std::nullopt},
             .least_delay = 100us,
             .most_delay = 200us}) {
    std::vector<MemberId> active, passive;
    for (MemberId id = 1; id <= members; ++id) (id % 2 == 1 ? active : passive).push_back(id);
    world.SetBipartite(active, passive);
    Run(10s);
  }
  // Returns how often member 1 has exchanged its model.
  double Run(Duration time) {
    const double before = world.engine(1).counts().models;
    for (; time > 0s; time -= kStep, ++steps) {
      for (MemberId id = 1; id <= world.size(); ++id) {
        if (steps % slowdowns[id] == 0) HandOver(id);
        world.RunFor(kStep / world.size());
        NoteAges();
      }
    }
    EXPECT_EQ(world.violation(), "");
    return world.engine(1).counts().models - before;
  }
  void HandOver(MemberId id) {
    const ModelPart part = world.engine(id).NextPart();
    for (const uint32_t chunk : part.value_or(Chunks())) handed_over_at[{id, chunk}] = steps;
    world.Tell(id, HandedOver{.exchanges = 1,
                              .asks = false,
                              .step = slowdowns[id] * kStep,
                              .part = part,
                              .next_share = shares[id]});
  }
  void NoteAges() {
    for (MemberId id = 1; id <= world.size(); ++id) {
      const std::optional<Exchange>& exchange = world.engine(id).exchange();
      const uint32_t now = exchange ? exchange->reached() : 0;
      for (uint32_t chunk = std::exchange(reached[id], now); chunk < now; ++chunk) {
        oldest = std::max(oldest, steps - handed_over_at[{id, chunk}]);
      }
    }
  }

  std::map<MemberId, double> shares{{1, 0.05}, {2, 0.05}, {3, 0.05}, {4, 0.05}};
  std::map<MemberId, int> slowdowns{{1, 1}, {2, 1}, {3, 1}, {4, 1}};
  int steps = 0;
  std::map<std::pair<MemberId, uint32_t>, int> handed_over_at;
  std::map<MemberId, uint32_t> reached;
  int oldest = 0;  // steps from the hand-over of a chunk to its exchange
  GossipWorld world;
};

TEST(ExchangesInParts, FollowTheHandOversAndLeaveTheLinkFast) {
  for (const size_t members : {2, 4}) {
    JobInParts job(members);
    job.oldest = 0;
    EXPECT_NEAR(job.Run(200s), 100, 8);
    EXPECT_LE(job.oldest, members == 2 ? 1 : 2) << "a new partner may come a step later";
    EXPECT_EQ(job.world.engine(1).counts().link.value().bytes_per_second, 0);
    EXPECT_EQ(job.world.engine(1).counts().link.value().encoding, Encoding::kFloat32);
    EXPECT_EQ(job.world.Torn(), 0);
  }
}

TEST(ExchangesInParts, HaveFreshWeightsOfAMemberThatAffordsLess) {
  JobInParts job(2);
  job.shares[1] = 0.2;
  job.oldest = 0;
  EXPECT_NEAR(job.Run(100s), 50, 3);
  EXPECT_LE(job.oldest, 2);
}

TEST(ExchangesInParts, DoNotWaitForASlowerMember) {
  JobInParts job(2);
  job.slowdowns[2] = 30;
  EXPECT_GE(job.Run(100s), 42) << "its own hand-overs allow 50";
  EXPECT_EQ(job.world.Torn(), 0);
}

TEST(ExchangesInParts, DoNotTimeOutDuringLongSteps) {
  JobInParts job(2);
  job.slowdowns = {{1, 200}, {2, 200}};
  job.Run(100s);
  EXPECT_NEAR(job.Run(1200s), 3, 1);
  EXPECT_EQ(job.world.Torn(), 0);
}

TEST(ExchangesInParts, AreNoMoreFrequentWithAPeerThatHandsOverAll) {
  for (const MemberId whole : {1, 2}) {
    JobInParts job(2);
    job.shares[whole] = 1;
    EXPECT_NEAR(job.Run(100s), 50, 3);
  }
}

TEST(ExchangesInParts, ReachTheEndOfTheModelOnASlowLink) {
  SlowJob job({.members = 2, .steps = 12});
  for (int step = 0; step < 700; ++step) {
    for (const MemberId id : {1, 2}) {
      job.world.Tell(id, HandedOver{.step = kStep, .part = Chunks(step % 70 == 0 ? 1 : 0)});
    }
    job.Run(1);
  }
  EXPECT_GE(job.LeastTurns(1), 9);
}

TEST(ExchangesInParts, EndAtAnEditAndGoOnOnceThePeerHasMadeItToo) {
  for (const MemberId first : {1, 2}) {
    JobInParts job(2);
    job.world.Tell(first, EditBegun{});
    EXPECT_EQ(job.Run(10s), 0);
    job.world.Tell(3 - first, EditBegun{});
    EXPECT_GE(job.Run(10s), 4);
  }
}

TEST(ExchangesInParts, DoNotDelayAMemberThatLeaves) {
  for (const MemberId leaver : {1, 2, 3}) {
    JobInParts job(3);
    job.world.Tell(leaver, LeaveBegun{});
    job.Run(700ms);
    EXPECT_TRUE(job.world.engine(leaver).counts().parted) << leaver;
  }
}

TEST(LongExchanges, ADeadNeighbourCostsABoundedShareOfTheLink) {
  SlowJob job({});
  job.world.Kill(3);
  job.world.Kill(4);
  job.Run(80 * 4);
  EXPECT_GE(job.LeastTurns(1), 56) << "the link allows 80";
}

TEST(LongExchanges, AMuchSlowerNeighbourIsNotWaitedFor) {
  SlowJob job({});
  for (const MemberId active : job.active) job.world.SetSpeed(active, 4, 8e3);
  job.Run(200);
  job.turns.clear();
  job.Run(80 * 4);
  EXPECT_GE(job.LeastTurns(2), 68) << "the link allows 80";
  EXPECT_GT(job.LeastTurns(4), 0);
}

}  // namespace
}  // namespace grapevine::gossip
