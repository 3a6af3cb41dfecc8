#include <algorithm>
#include <cmath>
#include <optional>
#include <vector>

#include "gtest/gtest.h"
#include "tests/short_tests.h"
#include "tests/simulation/gossip_world.h"

namespace grapevine::gossip {
namespace {

// 80 kB in Float32, 10 kB in Delta4, 7.7 kB in Delta3.
constexpr wire::ChunkGrid kGrid{.elements = 20'000, .chunk_elements = 512};

// Member 1 is active, and has a link of this speed to member 2.
GossipWorld Pair(double bytes_per_second, std::optional<Encoding> encoding = std::nullopt) {
  GossipWorld world({.seed = 1, .grid = kGrid, .policy = {.encoding = encoding}, .spread = 0.01f});
  world.SetSpeed(1, 2, bytes_per_second);
  world.SetBipartite({1}, {2});
  return world;
}

// Steps that change no weight.
void StepFor(GossipWorld& world, Duration duration, Duration step) {
  for (const Time end = world.now() + duration; world.now() < end; world.RunFor(step)) {
    for (MemberId id = 1; id <= world.size(); ++id) world.Tell(id, StepsMade{1});
    ASSERT_EQ(world.violation(), "");
  }
}

void StopExchanges(GossipWorld& world) {
  for (MemberId id = 1; id <= world.size(); ++id) world.Tell(id, StopBegun{});
  world.RunFor(60s);
  EXPECT_EQ(world.violation(), "");
}

// The elements whose sum over the members is not what the gradients make it, although both ends of
// each exchange have mixed them or neither has.
size_t WrongSums(const GossipWorld& world, double tolerance) {
  const std::vector<double> sums = world.Sums();
  const std::vector<bool> torn = world.MixedAtOneEnd();
  size_t wrong = 0;
  for (size_t i = 0; i < sums.size(); ++i) {
    wrong += !torn[i] && !(std::abs(sums[i] - world.expected_sums()[i]) <= tolerance);
  }
  return wrong;
}

LinkChoice ChoiceOf(const GossipWorld& world) { return world.engine(1).counts().link.value(); }

TEST(ThinLinks, AFastLinkCarriesWholeModelsInFloat32) {
  GossipWorld world = Pair(125e6);
  StepFor(world, 2s, 100ms);
  EXPECT_EQ(ChoiceOf(world).encoding, Encoding::kFloat32);
  EXPECT_EQ(ChoiceOf(world).bytes_per_second, 0);
  EXPECT_EQ(world.Completed(), 20);
  EXPECT_EQ(world.engine(1).counts().models, 20);
}

TEST(ThinLinks, TheEncodingFollowsFromTheSpeedAndTheTimeOfAStep) {
  const std::pair<Duration, Encoding> cases[] = {
      {20s, Encoding::kFloat32}, {4s, Encoding::kDelta4}, {500ms, Encoding::kDelta3}};
  for (const auto& [step, encoding] : cases) {
    GossipWorld world = Pair(20e3);
    StepFor(world, 60 * step, step);
    EXPECT_EQ(ChoiceOf(world).encoding, encoding);
    EXPECT_NEAR(ChoiceOf(world).bytes_per_second, 20e3, 4e3);
    EXPECT_EQ(world.Torn(), 0);
  }
}

TEST(ThinLinks, TheChoiceFollowsALinkThatChanges) {
  GossipWorld world = Pair(125e6);
  StepFor(world, 2s, 500ms);
  world.SetSpeed(1, 2, 20e3);
  StepFor(world, 30s, 500ms);
  EXPECT_EQ(ChoiceOf(world).encoding, Encoding::kDelta3);
  world.SetSpeed(1, 2, 125e6);
  StepFor(world, 5s, 500ms);
  EXPECT_EQ(ChoiceOf(world).encoding, Encoding::kFloat32);
}

TEST(ThinLinks, AModelThatTakesLongMixesPartByPart) {
  for (const Encoding encoding : {Encoding::kFloat32, Encoding::kInt8}) {
    GossipWorld world = Pair(4e3, encoding);
    world.Tell(1, StepsMade{1});
    world.RunFor(60s);
    world.Tell(1, StepsMade{1});  // the first exchanges have measured the same chunks twice
    world.RunFor(60s);
    const GossipCounts& counts = world.engine(1).counts();
    EXPECT_LT(world.Spread(), 1e-3) << "it was 0.02";
    EXPECT_GT(counts.completed, 4);
    EXPECT_NEAR(counts.models, 2, 0.7) << "each step owes one model";
    EXPECT_LT(counts.begun.seconds_max, 2 * ToSeconds(LinkFitter::kPartTime));
    EXPECT_EQ(world.Torn(), 0);
    EXPECT_EQ(WrongSums(world, 1e-7), 0u);
  }
}

TEST(ThinLinks, AllChunksGetTheirTurnOnALinkThatKeepsBreaking) {
  GossipWorld world = Pair(4e3, Encoding::kFloat32);
  StepFor(world, 10s, 1s);
  for (int i = 0; i < 100; ++i) {
    while (!world.engine(1).exchange()) StepFor(world, 100ms, 100ms);
    world.RunFor(1200ms);  // two chunks
    world.BreakLink(1, 2);
    world.RunFor(10ms);
  }
  EXPECT_GT(world.Torn(), 50);
  EXPECT_LT(world.Spread(), 0.011) << "it was 0.02, and one end alone halves that";
}

TEST(ThinLinks, AThinLinkGetsAllPartsBesideAFastOne) {
  GossipWorld world({.seed = 1, .members = 3, .grid = kGrid, .spread = 0.01f});
  world.SetSpeed(1, 3, 8e3);
  world.SetBipartite({1}, {2, 3});
  StepFor(world, 400s, 500ms);
  EXPECT_LT(world.Spread(), 1e-3);
  EXPECT_GT(ChoiceOf(world).bytes_per_second, 0) << "the slowest link is the one that is shown";
}

TEST(ThinLinks, AMemberThatLeavesExchangesItsWholeModel) {
  for (const MemberId leaver : {1, 2}) {
    GossipWorld world = Pair(8e3, Encoding::kFloat32);
    world.Tell(1, StepsMade{1});
    world.RunFor(60s);
    world.Tell(1, PolicyChanged{{.per_step = 0}});
    world.ApplyGradient(leaver);
    world.Tell(leaver, LeaveBegun{});
    world.RunFor(5s);
    EXPECT_FALSE(world.engine(leaver).counts().parted);
    world.RunFor(15s);
    EXPECT_TRUE(world.engine(leaver).counts().parted);
    EXPECT_LT(world.Spread(), 1e-6);
  }
}

TEST(ThinLinks, DeltasKeepModelsTogetherWithATenthOfTheBytes) {
  GossipWorld world = Pair(1e6, Encoding::kDelta3);
  world.Tell(1, StepsMade{1});  // the first is in BFloat16
  world.RunFor(1s);
  const int64_t before = world.bytes_sent();
  for (int i = 0; i < 20; ++i) {
    world.ApplyGradient(1);
    world.RunFor(1s);
  }
  EXPECT_LT(world.bytes_sent() - before, 20 * 2 * 8'000 + 20 * 2 * 1'600) << "and the headers";
  EXPECT_EQ(ChoiceOf(world).encoding, Encoding::kDelta3);
  const GossipCounts& counts = world.engine(1).counts();
  const double one_step = 0.01 / std::sqrt(3) * std::sqrt(kGrid.elements);
  EXPECT_NEAR(counts.peer_distance, 1.5 * one_step, 0.5 * one_step) << "20 steps make 4.5";
  EXPECT_EQ(WrongSums(world, 1e-6), 0u);
}

TEST(ThinLinks, AFastLinkGetsDelta4WhereFloat32TakesMoreThanHalfAStep) {
  // 8 MB, which take 64 ms at 1 Gbit/s.
  constexpr wire::ChunkGrid kLarge{.elements = 1 << 21, .chunk_elements = wire::kChunkElements};
  for (const auto& [step, encoding] :
       {std::pair(100ms, Encoding::kDelta4), {200ms, Encoding::kFloat32}}) {
    GossipWorld world({.seed = 1,
                       .grid = kLarge,
                       .policy = {.encoding = std::nullopt},
                       .spread = 0.01f,
                       .threads = 3});
    world.SetSpeed(1, 2, 125e6);
    world.SetBipartite({1}, {2});
    StepFor(world, 30 * step, step);
    EXPECT_EQ(ChoiceOf(world).encoding, encoding);
    EXPECT_EQ(ChoiceOf(world).bytes_per_second, 0);
    EXPECT_EQ(world.engine(1).counts().models, 30);
    EXPECT_EQ(WrongSums(world, 1e-7), 0u);
  }
}

// Any sizes, weights, speeds and encodings. A link that breaks loses frames: only a chunk that one
// end has mixed and the other has not may then have another sum, as in any encoding.
TEST(ThinLinks, TheSumOfEachWeightIsKept) {
  const std::optional<Encoding> encodings[] = {std::nullopt, Encoding::kDelta3, Encoding::kDelta4,
                                               Encoding::kFloat32};
  for (uint64_t seed = 1; seed <= (ShortTests() ? 12 : 48); ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937_64 random(seed);
    const wire::ChunkGrid grid{.elements = 1 + random() % 6000,
                               .chunk_elements = 40 + random() % 600};
    const float spread = std::pow(10.0f, static_cast<float>(random() % 9) - 6);
    GossipWorld world({.seed = seed,
                       .members = 4,
                       .grid = grid,
                       .policy = {.encoding = encodings[seed % 4]},
                       .trained = random() % (2 * grid.elements),
                       .spread = spread});
    world.SetBipartite({1, 2}, {3, 4});
    const bool breaks = seed % 3 == 0;
    for (int step = 0; step < 200; ++step) {
      const MemberId active = 1 + random() % 2, passive = 3 + random() % 2;
      if (step % 5 == 0) world.SetSpeed(active, passive, 5e3 * std::pow(4, random() % 4));
      world.ApplyGradient(1 + random() % 4);
      world.RunFor(Duration(random() % 600'000'000));
      if (breaks && step % 40 == 0) world.BreakLink(active, passive);
    }
    StopExchanges(world);
    EXPECT_GT(world.Completed(), 10);
    if (!breaks) {
      EXPECT_EQ(std::ranges::count(world.MixedAtOneEnd(), true), 0);
    }
    EXPECT_EQ(WrongSums(world, 1e-5 * std::max(spread, 0.1f)), 0u);
    EXPECT_TRUE(std::isfinite(world.sum()));
  }
}

}  // namespace
}  // namespace grapevine::gossip
