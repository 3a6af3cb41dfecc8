// The exchanges that follow the hand-overs of scripts, with real engines in simulated time.

#include <algorithm>
#include <vector>

#include "gtest/gtest.h"
#include "tests/simulation/gossip_world.h"

namespace grapevine::gossip {
namespace {

constexpr HandedOver kWaitsForMany{
    .exchanges = 8, .within = 10ms, .script_waits = true, .step = 100ms};

// Members 1 to 4 are active, and 5 to 8 passive. Each has exchanged with all its neighbours.
class HandOversTest : public testing::Test {
 protected:
  HandOversTest() {
    world_.SetBipartite({1, 2, 3, 4}, {5, 6, 7, 8});
    for (int round = 0; round < 20; ++round) {
      for (MemberId id = 1; id <= 8; ++id) HandOver(id, kWaitsForMany);
    }
  }
  void TearDown() override { EXPECT_EQ(world_.violation(), ""); }

  // Returns for how long the exchanges were awaited, and lets the rest of the step pass.
  Duration HandOver(MemberId id, const HandedOver& event) {
    const Time began = world_.now();
    world_.ApplyGradient(id);
    world_.Tell(id, event);
    while (world_.engine(id).OwesNeighbours()) world_.RunFor(50us);
    const Duration waited = world_.now() - began;
    world_.RunFor(event.step);
    return waited;
  }
  // How many exchanges the other members take part in after a hand-over, sorted; 0 is left out.
  std::vector<int64_t> Partners(MemberId id, const HandedOver& event) {
    std::vector<int64_t> counts;
    for (MemberId other = 1; other <= 8; ++other) {
      counts.push_back(world_.engine(other).counts().completed);
    }
    HandOver(id, event);
    for (MemberId other = 1; other <= 8; ++other) {
      int64_t& count = counts[other - 1];
      count = other == id ? 0 : world_.engine(other).counts().completed - count;
    }
    std::erase(counts, 0);
    std::ranges::sort(counts);
    return counts;
  }

  GossipWorld world_{{.seed = 1, .members = 8, .least_delay = 10us, .most_delay = 50us}};
};

TEST_F(HandOversTest, EitherSideSpreadsItsUpdateOverThreeOfFourNeighbours) {
  for (MemberId id = 1; id <= 8; ++id) {
    EXPECT_EQ(Partners(id, kWaitsForMany), (std::vector<int64_t>{1, 1, 1})) << id;
    EXPECT_LT(HandOver(id, kWaitsForMany), 5ms) << id;
  }
  EXPECT_NEAR(world_.sum(), world_.expected_sum(), 1e-3);
}

TEST_F(HandOversTest, WhereTheJobSetsANumberOnlyActiveMembersBeginThatMany) {
  const HandedOver as_set{.within = 10ms, .script_waits = true, .step = 100ms};
  EXPECT_EQ(Partners(1, as_set), (std::vector<int64_t>{1}));
  EXPECT_TRUE(Partners(5, as_set).empty());
  EXPECT_EQ(HandOver(5, as_set), Duration());
  world_.Tell(1, PolicyChanged{{.per_step = 6}});
  const int64_t before = world_.Completed();
  HandOver(1, as_set);
  EXPECT_EQ(world_.Completed() - before, 6);
  world_.Tell(1, PolicyChanged{{.per_step = 0}});
  EXPECT_TRUE(Partners(1, as_set).empty());
}

TEST_F(HandOversTest, APassiveMemberThatDoesNotAskAwaitsAnOffer) {
  const HandedOver frugal{.exchanges = 1, .asks = false, .within = 75ms, .step = 100ms};
  EXPECT_TRUE(Partners(5, frugal).empty());
  EXPECT_EQ(HandOver(5, frugal), frugal.within);
  EXPECT_EQ(Partners(1, frugal), (std::vector<int64_t>{1}));
}

TEST_F(HandOversTest, HandOversAtTheSameMomentKeepTheSumAndEnd) {
  for (int step = 0; step < 50; ++step) {
    for (MemberId id = 1; id <= 8; ++id) {
      world_.ApplyGradient(id);
      world_.Tell(id, kWaitsForMany);
    }
    world_.RunFor(kWaitsForMany.within);
    for (MemberId id = 1; id <= 8; ++id) EXPECT_FALSE(world_.engine(id).OwesNeighbours());
    world_.RunFor(40ms);
    const int64_t completed = world_.Completed();
    world_.RunFor(50ms);
    EXPECT_EQ(world_.Completed(), completed) << "members go on asking each other";
  }
  EXPECT_EQ(world_.Torn(), 0);
  EXPECT_NEAR(world_.sum(), world_.expected_sum(), 1e-3);
}

TEST_F(HandOversTest, ANeighbourThatHangsCostsOneWaitForEachTimeout) {
  world_.Freeze(5, true);
  const int64_t before = world_.Completed();
  int whole_waits = 0;
  for (int step = 0; step < 100; ++step) {
    const Duration waited = HandOver(1, kWaitsForMany);
    EXPECT_LE(waited, kWaitsForMany.within);
    whole_waits += waited == kWaitsForMany.within ? 1 : 0;
  }
  EXPECT_LE(whole_waits, world_.engine(1).counts().begun.timed_out + world_.Torn() + 1);
  EXPECT_GT(world_.Completed() - before, 200);
}

TEST_F(HandOversTest, MembersGoOnWhenMostNeighboursDie) {
  for (const MemberId id : {2, 3, 4, 6, 7, 8}) world_.Kill(id);
  world_.RunFor(1ms);
  for (const MemberId id : {1, 5}) {
    const int64_t before = world_.engine(id).counts().completed;
    for (int step = 0; step < 20; ++step) {
      EXPECT_LE(HandOver(id, kWaitsForMany), kWaitsForMany.within);
    }
    EXPECT_GE(world_.engine(id).counts().completed - before, 20) << id;
  }
}

TEST_F(HandOversTest, AScriptDoesNotWaitForASlowLink) {
  for (const MemberId id : {5, 6, 7, 8}) world_.SetSpeed(1, id, 5000);  // 40 ms for the weights
  for (int step = 0; step < 400; ++step) HandOver(1, kWaitsForMany);
  for (int step = 0; step < 20; ++step) EXPECT_EQ(HandOver(1, kWaitsForMany), Duration());
}

}  // namespace
}  // namespace grapevine::gossip
