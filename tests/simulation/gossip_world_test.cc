#include "tests/simulation/gossip_world.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <set>
#include <vector>

#include "gtest/gtest.h"
#include "tests/short_tests.h"

namespace grapevine::gossip {
namespace {

std::vector<MemberId> Alive(const GossipWorld& world) {
  std::vector<MemberId> alive;
  for (MemberId id = 1; id <= world.size(); ++id) {
    if (world.alive(id)) alive.push_back(id);
  }
  return alive;
}

// Colours the living at random, both sides equal within one, every edge across.
void Recolour(GossipWorld& world) {
  auto ids = Alive(world);
  std::ranges::shuffle(ids, world.random());
  const auto middle = ids.begin() + static_cast<ptrdiff_t>(ids.size() / 2);
  world.SetBipartite({ids.begin(), middle}, {middle, ids.end()});
}

void TrainFor(GossipWorld& world, int steps, Duration step) {
  for (int i = 0; i < steps; ++i) {
    for (MemberId id : Alive(world)) {
      if (world.random()() % 2 == 0) world.ApplyGradient(id);
    }
    world.RunFor(step);
  }
}

// Views and gradients stop, what is under way ends.
void Quiesce(GossipWorld& world) {
  for (MemberId id : Alive(world)) {
    world.Tell(id, StopBegun{});
  }
  world.RunFor(30s);
  for (MemberId id : Alive(world)) EXPECT_FALSE(world.engine(id).exchange().has_value()) << id;
}

TEST(GossipWorld, TheSumIsKeptInEveryEncodingWithGradientsAtAnyTime) {
  for (Encoding encoding : {Encoding::kFloat32, Encoding::kBFloat16, Encoding::kInt8,
                            Encoding::kDelta4, Encoding::kDelta3}) {
    for (uint64_t seed = 1; seed <= 5; ++seed) {
      GossipWorld world(
          {.seed = seed, .members = 8, .policy = {.per_step = 1, .encoding = encoding}});
      Recolour(world);
      TrainFor(world, 400, 3ms);
      Quiesce(world);
      EXPECT_EQ(world.violation(), "");
      EXPECT_EQ(world.Torn(), 0);
      EXPECT_GT(world.Completed(), 200);
      EXPECT_NEAR(world.sum(), world.expected_sum(), 1e-3) << "seed " << seed;
    }
  }
}

TEST(GossipWorld, TheSameSeedGivesTheSameRun) {
  const auto run = [](uint64_t seed) {
    GossipWorld world({.seed = seed, .members = 6});
    Recolour(world);
    TrainFor(world, 100, 2ms);
    return std::pair(world.sum(), world.Completed());
  };
  EXPECT_EQ(run(3), run(3));
  EXPECT_NE(run(3), run(4));
}

TEST(GossipWorld, ReColouringAtAnyMomentNeitherTearsNorStops) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    GossipWorld world({.seed = seed, .members = 7});
    for (MemberId id = 1; id <= 7; ++id) world.Tell(id, Starved{true});
    for (int i = 0; i < 50; ++i) {
      // One by one, so that for a while two members of one side take each other for the other.
      Recolour(world);
      TrainFor(world, 3, 1ms);
    }
    const int64_t before = world.Completed();
    world.RunFor(1s);
    EXPECT_GT(world.Completed(), before + 100) << "seed " << seed;
    Quiesce(world);
    EXPECT_EQ(world.violation(), "");
    EXPECT_EQ(world.Torn(), 0) << "seed " << seed;
    EXPECT_NEAR(world.sum(), world.expected_sum(), 1e-3) << "seed " << seed;
  }
}

TEST(GossipWorld, WhateverBreaksOrDiesTheOthersGoOn) {
  for (uint64_t seed = 1; seed <= 8; ++seed) {
    GossipWorld world({.seed = seed, .members = 8, .least_delay = 1ms, .most_delay = 5ms});
    for (MemberId id = 1; id <= 8; ++id) world.Tell(id, Starved{true});
    Recolour(world);
    MemberId frozen = 0;
    for (int i = 0; i < 60; ++i) {
      const MemberId a = 1 + world.random()() % 8, b = 1 + world.random()() % 8;
      switch (world.random()() % 5) {
        case 0:
          if (a != b) world.BreakLink(a, b);
          break;
        case 1:
          if (Alive(world).size() > 4 && a != frozen) world.Kill(a);
          break;
        case 2:
          if (frozen == 0 && world.alive(a)) world.Freeze(frozen = a, true);
          break;
        case 3:
          if (frozen != 0) world.Freeze(std::exchange(frozen, 0), false);
          break;
        default:
          Recolour(world);
      }
      TrainFor(world, 2, Duration(static_cast<int64_t>(world.random()() % 400'000'000)));
    }
    if (frozen != 0) world.Freeze(frozen, false);

    // The faults are over. Each one exchanges again with somebody.
    Recolour(world);
    world.RunFor(12s);
    std::map<MemberId, int64_t> before;
    for (MemberId id : Alive(world)) before[id] = world.engine(id).counts().completed;
    world.RunFor(12s);
    for (MemberId id : Alive(world)) {
      EXPECT_GT(world.engine(id).counts().completed, before[id]) << id << " of seed " << seed;
    }
    EXPECT_EQ(world.violation(), "");
    EXPECT_LT(world.Spread(), 1e-3) << "seed " << seed;
  }
}

TEST(GossipWorld, AMemberThatFreezesCostsEachNeighbourOneTimeoutAtMost) {
  GossipWorld world({.seed = 1, .members = 6});
  for (MemberId id = 1; id <= 6; ++id) world.Tell(id, Starved{true});
  world.SetBipartite({1, 2, 3}, {4, 5, 6});
  world.RunFor(1s);
  world.Freeze(4, true);
  const int64_t before = world.Completed();
  world.RunFor(5s);
  for (MemberId id : {1, 2, 3}) {
    const auto& begun = world.engine(id).counts().begun;
    EXPECT_LE(begun.timed_out + begun.torn, 1) << id;
  }
  EXPECT_GT(world.Completed(), before + 1000);
  EXPECT_EQ(world.violation(), "");
}

// As the planner makes it: sides alternate, and an odd ring is a path.
void SetRing(GossipWorld& world, const std::vector<MemberId>& ring) {
  const size_t size = ring.size();
  const auto side = [](size_t at) { return at % 2 == 0 ? Side::kActive : Side::kPassive; };
  for (size_t i = 0; i < size; ++i) {
    std::set<MemberId> neighbours;
    for (const size_t other : {(i + 1) % size, (i + size - 1) % size}) {
      if (side(other) != side(i)) neighbours.insert(ring[other]);
    }
    world.SetView(ring[i], side(i), {neighbours.begin(), neighbours.end()});
    world.RunFor(Duration(static_cast<int64_t>(world.random()() % 300'000)));
  }
}

// That the member has completed, if it has made so many steps.
int Rounds(const GossipWorld& world, MemberId id, int steps) {
  return world.engine(id).OwesNeighbours() ? steps - 1 : steps;
}

// The seeds are divided among cases, so that none comes near the time limit on a busy machine.
constexpr uint64_t kCases = 5;
using GossipWorldTest = testing::TestWithParam<uint64_t>;
INSTANTIATE_TEST_SUITE_P(Seeds, GossipWorldTest, testing::Range(uint64_t{0}, kCases));

TEST_P(GossipWorldTest, NobodyWaitsLongForNeighboursWhileMembersComeAndGo) {
  constexpr Duration kSlowestStep = 5ms;
  for (uint64_t seed = 1 + GetParam(); seed <= (ShortTests() ? 50 : 1000); seed += kCases) {
    GossipWorld world({.seed = seed,
                       .members = 8,
                       .policy = {.pace = wire::Pace::kNeighbours, .per_step = 0},
                       .most_delay = 200us});
    std::vector<MemberId> ring{1, 2, 3, 4, 5, 6}, spare{7, 8};
    std::map<MemberId, Time> step_ends, closed_since;
    std::map<MemberId, int> steps;
    // How many more rounds a member has completed than the next one, at least and at most.
    std::map<MemberId, std::pair<int, int>> ahead;
    Duration longest{};
    for (MemberId id = 1; id <= 8; ++id) world.Tell(id, Resting{false});
    SetRing(world, ring);
    for (int tick = 1; tick <= 300; ++tick) {
      for (const MemberId id : ring) {
        if (world.engine(id).OwesNeighbours()) {
          longest = std::max(longest, world.now() - closed_since[id]);
        } else if (step_ends[id] <= world.now()) {
          world.ApplyGradient(id);
          ++steps[id];
          closed_since[id] = world.now();
          step_ends[id] =
              world.now() + Duration(static_cast<int64_t>(world.random()() % kSlowestStep.count()));
        }
      }
      if (tick % 15 == 0) {
        std::vector<MemberId>& from = tick % 30 == 0 ? spare : ring;
        std::vector<MemberId>& to = tick % 30 == 0 ? ring : spare;
        const size_t at = world.random()() % from.size();
        to.push_back(from[at]);
        if (&from == &ring) world.SetView(from[at], Side::kPassive, {});
        from.erase(from.begin() + static_cast<ptrdiff_t>(at));
        std::ranges::sort(ring);
        SetRing(world, ring);
        ahead.clear();
      }
      world.RunFor(1ms);
      if (tick % 15 < 3) continue;  // views may wait for the end of an exchange
      for (size_t i = 0; i < ring.size(); ++i) {
        const MemberId next = ring[(i + 1) % ring.size()];
        if (!world.engine(ring[i]).HasNeighbour(next)) continue;
        const int rounds =
            Rounds(world, ring[i], steps[ring[i]]) - Rounds(world, next, steps[next]);
        auto& [least, most] = ahead.try_emplace(ring[i], rounds, rounds).first->second;
        least = std::min(least, rounds);
        most = std::max(most, rounds);
        // One ahead, as many, one behind.
        ASSERT_LE(most - least, 2) << "seed " << seed << ", member " << ring[i];
      }
    }
    ASSERT_LE(longest, 10 * kSlowestStep) << "seed " << seed;
    ASSERT_EQ(world.violation(), "") << "seed " << seed;
    ASSERT_GT(world.Completed(), 300) << "seed " << seed;
  }
}

TEST(GossipWorld, NeighboursAreNeverTwoRoundsApart) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    GossipWorld world(
        {.seed = seed, .members = 6, .policy = {.pace = wire::Pace::kNeighbours, .per_step = 0}});
    const std::vector<MemberId> ring{1, 2, 3, 4, 5, 6};
    for (const MemberId id : ring) world.Tell(id, Resting{false});
    SetRing(world, ring);
    std::map<MemberId, int> steps;
    for (int tick = 0; tick < 500; ++tick) {
      for (const MemberId id : ring) {
        // The sixth is four times as slow, which the ring has to follow.
        const bool computes = world.random()() % (id == 6 ? 12 : 3) != 0;
        if (computes || world.engine(id).OwesNeighbours()) continue;
        world.ApplyGradient(id);
        ++steps[id];
      }
      world.RunFor(1ms);
      for (size_t i = 0; i < ring.size(); ++i) {
        const MemberId next = ring[(i + 1) % ring.size()];
        const int rounds =
            Rounds(world, ring[i], steps[ring[i]]) - Rounds(world, next, steps[next]);
        ASSERT_LE(std::abs(rounds), 1) << "seed " << seed;
      }
    }
    EXPECT_GT(steps[1], 10);
    EXPECT_LE(steps[1], steps[6] + 4);
    EXPECT_EQ(world.Torn(), 0);
    world.RunFor(1s);  // ends the exchanges under way
    EXPECT_NEAR(world.sum(), world.expected_sum(), 1e-3);
  }
}

TEST(GossipWorld, AfterFinishAllSettle) {
  for (uint64_t seed = 1; seed <= 5; ++seed) {
    GossipWorld world(
        {.seed = seed, .members = 9, .policy = {.per_step = 1, .encoding = Encoding::kInt8}});
    Recolour(world);
    TrainFor(world, 20, 3ms);
    for (MemberId id = 1; id <= 9; ++id) {
      EXPECT_FALSE(world.engine(id).counts().settled);
      world.Tell(id, FinishBegun{});
      EXPECT_FALSE(world.engine(id).counts().settled);
    }
    world.RunFor(10s);
    for (MemberId id = 1; id <= 9; ++id) EXPECT_TRUE(world.engine(id).counts().settled) << id;
    EXPECT_LT(world.Spread(), 1e-3);
    EXPECT_EQ(world.violation(), "");
  }
}

}  // namespace
}  // namespace grapevine::gossip
