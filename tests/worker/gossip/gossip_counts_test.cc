#include "worker/gossip/gossip_counts.h"

#include "gtest/gtest.h"
#include "worker/gossip/exchange.h"

namespace grapevine::gossip {
namespace {

TEST(CountOutcome, APartCountsByItsShareAndItsDistanceStandsForTheModel) {
  Effects effects;
  Exchange exchange({.peer = 7, .chunk_elements = 256, .in_parts = true, .part = {{0, 1}}},
                    {.elements = 1024, .chunk_elements = 256}, Time(), 1s, effects);
  exchange.OnFrame(Time(), {.kind = Kind::kChunk, .payload_bytes = 1024}, {}, effects);
  exchange.OnMixed({.distance_sq = 9}, effects);
  exchange.OnFrame(Time(), {.kind = Kind::kDone}, {}, effects);
  GossipCounts counts;
  CountOutcome(Time(), exchange, counts);
  EXPECT_EQ(counts.completed, 1);
  EXPECT_EQ(counts.begun.completed, 0);
  EXPECT_EQ(counts.models, 0.25);
  EXPECT_EQ(counts.peer_distance, 6);
}

}  // namespace
}  // namespace grapevine::gossip
