#include "worker/gossip/fresh_parts.h"

#include <set>

#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

TEST(FreshParts, AnExchangeGoesAsFarAsTheLastTwoHandOvers) {
  FreshParts parts(10);
  EXPECT_EQ(parts.LimitFrom(Time(), 0), kNoLimit);
  parts.OnHandOver(Time(), Chunks{0, 1}, 1s);
  parts.OnHandOver(Time(), Chunks{2, 3, 9}, 1s);
  EXPECT_EQ(parts.LimitFrom(Time(), 0), 4u);
  EXPECT_EQ(parts.LimitFrom(Time(), 9), kNoLimit);
  EXPECT_EQ(parts.LimitFrom(Time() + 1s, 0), kNoLimit) << "the script has paused";
  parts.OnHandOver(Time(), Chunks{4}, 1s);
  EXPECT_EQ(parts.LimitFrom(Time(), 0), 0u);
  parts.OnHandOver(Time(), std::nullopt, 1s);
  EXPECT_EQ(parts.LimitFrom(Time(), 0), kNoLimit);
}

TEST(FreshParts, AChunkIsExchangedOnceForEachHandOver) {
  FreshParts parts(10);
  parts.OnHandOver(Time(), Chunks{0, 1, 2}, 1s);
  parts.OnReached(2);
  EXPECT_FALSE(parts.IsExchanged());
  parts.OnReached(3);
  EXPECT_TRUE(parts.IsExchanged());
  parts.OnBegun(0);
  EXPECT_EQ(parts.LimitFrom(Time(), 0), 0u);
}

TEST(FreshParts, TheNextPartIsWhatTheExchangeLacks) {
  FreshParts parts(10);
  EXPECT_EQ(parts.Next(0.95), std::nullopt);
  parts.OnHandOver(Time(), parts.Next(0.3), 1s);
  EXPECT_EQ(parts.Next(0.3), (Chunks{3, 4, 5}));
  parts.OnHandOver(Time(), parts.Next(0.3), 1s);
  parts.OnReached(2);
  EXPECT_EQ(parts.Next(0.3), (Chunks{2, 6, 7}));
  parts.OnReached(8);
  EXPECT_EQ(parts.Next(0.3), (Chunks{0, 8, 9}));
}

TEST(FreshParts, ChunksThatNoExchangeReachesHaveTheirTurn) {
  FreshParts parts(100);
  std::set<uint32_t> handed_over;
  for (int i = 0; i < 2 * FreshParts::kMostPasses * 10; ++i) {
    const ModelPart part = parts.Next(0.1);
    ASSERT_LE(part.value().size(), 13u);
    handed_over.insert(part->begin(), part->end());
    parts.OnHandOver(Time(), part, 1s);
  }
  EXPECT_EQ(handed_over.size(), 100u);
}

}  // namespace
}  // namespace grapevine::gossip
