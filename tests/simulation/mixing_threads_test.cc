#include <tuple>
#include <vector>

#include "gtest/gtest.h"
#include "tests/simulation/gossip_world.h"

namespace grapevine::gossip {
namespace {

// Both ends must mix the same chunks as with one thread, also of a batch that is interrupted.
TEST(MixingThreads, ChangeNoWeightAndNoDistance) {
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    SCOPED_TRACE(seed);
    const auto run = [seed](int threads) {
      GossipWorld world({.seed = seed,
                         .grid = {.elements = 50'000, .chunk_elements = 300},
                         .policy = {.encoding = seed % 2 ? Encoding::kDelta4 : Encoding::kDelta3},
                         .most_delay = 100us,
                         .trained = 48'000,
                         .spread = 0.01f,
                         .threads = threads});
      world.SetSpeed(1, 2, 5e6);
      world.SetBipartite({1}, {2});
      std::vector<double> distances;
      for (int step = 1; step <= 20; ++step) {
        for (const MemberId id : {1, 2}) world.ApplyGradient(id);
        world.RunFor(step * 300us);
        if (step % 4 == 0) world.BreakLink(1, 2);
        world.RunFor(2s);
        distances.push_back(static_cast<float>(world.engine(1).counts().peer_distance));
      }
      EXPECT_EQ(world.violation(), "");
      EXPECT_GT(world.Torn(), 0);
      EXPECT_GT(world.Completed(), 10);
      return std::tuple(world.Weights(1), world.Weights(2), distances);
    };
    const auto one = run(1);
    EXPECT_TRUE(run(2) == one);
    EXPECT_TRUE(run(8) == one);
  }
}

}  // namespace
}  // namespace grapevine::gossip
