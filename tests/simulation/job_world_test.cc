#include "tests/simulation/job_world.h"

#include <algorithm>
#include <numeric>

#include "gtest/gtest.h"
#include "operator/graph/planner.h"
#include "tests/operator/graph/family_name.h"

namespace grapevine::gossip {
namespace {

using graph::Family;

graph::Graph Plan(const std::vector<MemberId>& members, Family family,
                  const graph::Graph& current = {}) {
  graph::Rng rng(members.size());
  return graph::Plan(current, members, {.family = family, .degree = 4}, rng).next;
}

std::vector<MemberId> Ids(size_t count) {
  std::vector<MemberId> ids(count);
  std::iota(ids.begin(), ids.end(), 1);
  return ids;
}

// Who has missed an average waits until the others have made another step.
bool StepUntilSettled(JobWorld& world) {
  for (int step = 0; step < 20; ++step) {
    if (world.RunUntilSettled(100ms)) return true;
    world.MakeSteps();
  }
  return false;
}

// One average of everyone that nothing disturbs.
void ExpectWholePass(JobWorld& world, const char* where = "") {
  world.MakeSteps();
  EXPECT_TRUE(world.RunUntilSettled(1s)) << where;
  EXPECT_LT(world.Spread(), 1e-6) << where;
  for (const MemberId id : world.living()) {
    EXPECT_EQ(world.average(id).counts().members, world.living().size()) << where << " " << id;
  }
}

TEST(JobWorld, NeighboursKeepTheSumOfTheirMomentumAndOutliveAMember) {
  for (const Encoding encoding : {Encoding::kFloat32, Encoding::kBFloat16, Encoding::kInt8}) {
    JobWorld world({.policy = {.pace = wire::Pace::kNeighbours,
                               .momentum = true,
                               .per_step = 0,
                               .encoding = encoding}});
    world.SetGraph(Plan(Ids(4), Family::kRing));
    const uint32_t last = world.store(1).chunks() - 1;
    const auto momentum = [&](MemberId id) {
      std::vector<float> values(2);
      world.store(id).SnapshotMomentum(last, values);
      return values[1];
    };
    world.store(1).LoadMomentum(last, std::vector<float>{1, 8});
    world.Train(Ids(4), {.step_time = [](MemberId) { return 1ms; }});
    world.RunFor(1s);
    for (const MemberId id : Ids(4)) EXPECT_NEAR(momentum(id), 2, 0.05);
    world.store(1).LoadMomentum(last, std::vector<float>{1, 8});
    world.Kill(3);
    world.RunFor(2s);
    for (const MemberId id : world.living()) EXPECT_NEAR(momentum(id), 4, 0.1);
  }
}

TEST(JobWorld, OnePassLeavesEveryMemberWithTheMeanOfAll) {
  for (const Family family : {Family::kComplete, Family::kRandomRegular, Family::kRing,
                              Family::kExponential, Family::kStar}) {
    for (size_t members = 2; members <= 17; ++members) {
      JobWorld world({.seed = members});
      world.SetGraph(Plan(Ids(members), family));
      world.RunFor(5ms);
      world.MakeSteps();
      std::vector<double> mean(world.WeightsOf(1).size());
      for (const MemberId id : world.living()) {
        const std::vector<float> weights = world.WeightsOf(id);
        for (size_t i = 0; i < mean.size(); ++i) {
          mean[i] += static_cast<double>(weights[i]) / static_cast<double>(members);
        }
      }
      ASSERT_TRUE(world.RunUntilSettled(1s)) << graph::FamilyName(family) << " " << members;
      for (const MemberId id : world.living()) {
        const std::vector<float> weights = world.WeightsOf(id);
        for (size_t i = 0; i < mean.size(); ++i) ASSERT_NEAR(weights[i], mean[i], 1e-6) << id;
        EXPECT_EQ(world.average(id).counts().completed, 1);
        EXPECT_EQ(world.average(id).counts().missed, 0);
      }
    }
  }
}

TEST(JobWorld, AThousandMembersSendThreeModelsEachAtMost) {
  JobWorld world({.seed = 1, .grid = {.elements = 10, .chunk_elements = 5}});
  world.SetGraph(Plan(Ids(1024), Family::kRandomRegular));
  world.RunFor(5ms);
  ExpectWholePass(world);
  for (const MemberId id : world.living()) {
    EXPECT_LE(world.sent_bytes(id), 3 * 10 * static_cast<int64_t>(sizeof(float))) << id;
  }
}

// So jobs with APSGD end. The centre may have thousands of members.
TEST(JobWorld, TheCentreOfAStarHoldsFewChunksHoweverManyMembersThereAre) {
  JobWorld world({.seed = 1, .policy = {.star = true}, .view_lag = 20ms});
  const graph::Graph star = Plan(Ids(300), Family::kStar);
  world.SetGraph(star);
  world.RunFor(50ms);
  for (int step = 0; step < 8; ++step) {
    world.MakeSteps();
    world.RunFor(5ms);
  }
  EXPECT_GT(world.engine(1).counts().completed, 0);
  world.Finish(star);
  world.RunFor(1s);
  EXPECT_LT(world.Spread(), 1e-6);
  for (const MemberId id : world.living()) EXPECT_EQ(world.equal_members(id), 300) << id;
  EXPECT_LE(world.most_held(1), TreeAverage::kWindow);
}

TEST(JobWorld, TheLastAverageWaitsForNobodyWhoHasLeftBefore) {
  for (const MemberId lost : {1, 2, 3, 4}) {
    JobWorld world({.seed = lost, .policy = {}});
    const graph::Graph graph = Plan(Ids(6), Family::kRing);
    world.SetGraph(graph);
    world.RunFor(50ms);
    world.Kill(lost);
    world.SetGraph(Plan(world.living(), Family::kRing, graph));
    world.Finish(graph);
    world.RunFor(10s);
    EXPECT_LT(world.Spread(), 1e-3) << lost;
  }
}

TEST(JobWorld, WhatIsLostOnTheWayIsMadeUpForByTheNextWholePass) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    JobWorld world({.seed = seed});
    const graph::Graph graph = Plan(Ids(12), Family::kRandomRegular);
    world.SetGraph(graph);
    world.RunFor(5ms);
    const std::vector<graph::Edge> edges = graph.Edges();
    for (int pass = 0; pass < 20; ++pass) {
      world.MakeSteps();
      world.RunFor(Duration(1ms) * (world.random()() % 8));
      if (pass % 2 == 0) {
        for (int i = 0; i < 3; ++i) {
          const graph::Edge& edge = edges[world.random()() % edges.size()];
          world.BreakLink(edge.active, edge.passive);
        }
      }
      ASSERT_TRUE(StepUntilSettled(world)) << "seed " << seed << ", pass " << pass;
    }
    world.RunFor(1s);
    ExpectWholePass(world, "after the last break");
  }
}

TEST(JobWorld, HalfOfTheMembersMayDieInTheMiddle) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    JobWorld world({.seed = seed});
    const graph::Graph graph = Plan(Ids(10), Family::kComplete);
    world.SetGraph(graph);
    world.RunFor(5ms);
    world.MakeSteps();
    world.RunFor(Duration(1ms) * (1 + world.random()() % 10));
    std::vector<MemberId> ids = Ids(10);
    std::ranges::shuffle(ids, world.random());
    for (size_t i = 0; i < 5; ++i) world.Kill(ids[i]);
    // Nobody waits for the dead, even before there is a new view: the coordinator may be away, too.
    ASSERT_TRUE(world.RunUntilSettled(3s)) << "seed " << seed;
    for (int pass = 0; pass < 5; ++pass) {
      world.MakeSteps();
      ASSERT_TRUE(world.RunUntilSettled(100ms)) << "seed " << seed;
    }
    world.SetGraph(Plan(world.living(), Family::kComplete, graph));
    world.RunFor(1s);
    ExpectWholePass(world, "with those that are left");
  }
}

TEST(JobWorld, MembersJoinAndLeaveWhileViewsComeLate) {
  for (uint64_t seed = 1; seed <= 40; ++seed) {
    SCOPED_TRACE(seed);
    JobWorld world({.seed = seed, .view_lag = 20ms});
    graph::Graph graph = Plan(Ids(6), Family::kRing);
    world.SetGraph(graph);
    MemberId next = 7;
    for (int change = 0; change < 15; ++change) {
      for (int pass = 0; pass < 3; ++pass) {
        world.MakeSteps();
        world.RunFor(4ms);
      }
      std::vector<MemberId> members = world.living();
      if (world.random()() % 2 == 0 && members.size() > 2) {
        const size_t leaver = world.random()() % members.size();
        world.Kill(members[leaver]);
        members.erase(members.begin() + static_cast<ptrdiff_t>(leaver));
      } else {
        members.push_back(next++);
      }
      graph = Plan(members, Family::kRing, graph);
      world.SetGraph(graph);
    }
    world.RunFor(2s);
    ASSERT_TRUE(StepUntilSettled(world));
    ExpectWholePass(world, "after the last change");
  }
}

TEST(JobWorld, ASlowMemberIsWaitedFor) {
  JobWorld world({.seed = 1});
  const graph::Graph all = Plan(Ids(8), Family::kComplete);
  world.SetGraph(all);
  world.RunFor(5ms);
  ExpectWholePass(world);
  // Slow: it makes its step 20 s later than the others.
  for (MemberId id = 1; id <= 7; ++id) world.MakeStep(id);
  EXPECT_FALSE(world.RunUntilSettled(20s));
  world.MakeStep(8);
  EXPECT_TRUE(world.RunUntilSettled(100ms));
  EXPECT_LT(world.Spread(), 1e-6);
  // Stopped in the middle of an average, until the coordinator takes it out.
  world.MakeSteps();
  world.RunFor(3ms);
  world.Freeze(2, true);
  world.RunFor(5s);
  world.SetGraph(Plan({1, 3, 4, 5, 6, 7, 8}, Family::kComplete, all));
  EXPECT_TRUE(StepUntilSettled(world));
  for (int pass = 0; pass < 3; ++pass) {
    world.MakeSteps();
    EXPECT_TRUE(world.RunUntilSettled(100ms));
  }
  world.Freeze(2, false);
  world.SetGraph(all);
  world.RunFor(2s);
  EXPECT_TRUE(StepUntilSettled(world));
  ExpectWholePass(world, "with the one that is back");
}

TEST(JobWorld, MembersThatRestHoldNobodyUp) {
  for (const MemberId busy : {1, 4, 7}) {
    JobWorld world({.seed = busy});
    world.SetGraph(Plan(Ids(7), Family::kRing));
    world.RunFor(5ms);
    for (MemberId id = 1; id <= 7; ++id) world.SetResting(id, id != busy);
    for (int pass = 1; pass <= 3; ++pass) {
      world.MakeStep(busy);
      ASSERT_TRUE(world.RunUntilSettled(1s)) << busy;
      world.RunFor(20ms);
      EXPECT_LT(world.Spread(), 1e-6) << busy;
      EXPECT_EQ(world.average(busy).counts().completed, pass);
    }
    // Nobody averages when nobody makes steps.
    const int64_t bytes = world.sent_bytes(busy);
    world.RunFor(10s);
    EXPECT_EQ(world.sent_bytes(busy), bytes);
  }
}

TEST(JobWorld, TheSameSeedGivesTheSameRun) {
  const auto run = [](uint64_t seed) {
    JobWorld world({.seed = seed});
    world.SetGraph(Plan(Ids(6), Family::kRing));
    for (int i = 0; i < 20; ++i) {
      world.MakeSteps();
      world.RunFor(2ms);
    }
    return world.WeightsOf(3);
  };
  EXPECT_EQ(run(3), run(3));
  EXPECT_NE(run(3), run(4));
}

}  // namespace
}  // namespace grapevine::gossip
