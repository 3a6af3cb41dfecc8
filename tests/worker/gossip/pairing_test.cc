#include "worker/gossip/pairing.h"

#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"

namespace grapevine::gossip {
namespace {

// A passive member with the neighbours 7 and 8, and a model of two chunks.
class PairingTest : public testing::Test {
 protected:
  PairingTest() { pairing_.SetView({.neighbours = {{7, "a"}, {8, "b"}}}); }

  // With neighbour 7.
  std::vector<MemberId> ExchangeChunk(uint32_t chunk, Duration takes = 800ms) {
    Effects effects;
    Exchange exchange({.peer = 7,
                       .chunk_elements = 256,
                       .in_parts = true,
                       .part = {{chunk, chunk + 1}},
                       .period = 100ms},
                      {.elements = 512, .chunk_elements = 256}, now_, 60s, effects);
    now_ += takes;
    exchange.OnFrame(now_, {.kind = Kind::kChunk, .chunk = chunk, .payload_bytes = 1024}, {},
                     effects);
    exchange.OnMixed({}, effects);
    exchange.OnFrame(now_, {.kind = Kind::kDone}, {}, effects);
    return pairing_.OnEnded(now_, exchange);
  }

  Time now_ = kNow;
  Pairing pairing_{512};
};

TEST_F(PairingTest, KeepsItsPartnerBrieflyInTheMiddleOfTheModel) {
  ExchangeChunk(1);
  ExchangeChunk(0);
  EXPECT_TRUE(pairing_.Allows(now_, 7));
  EXPECT_FALSE(pairing_.Allows(now_, 8));
  EXPECT_TRUE(pairing_.Allows(now_ + 100ms, 8));
  pairing_.SetView({.neighbours = {{8, "b"}}});
  EXPECT_TRUE(pairing_.Allows(now_, 8));
}

TEST_F(PairingTest, CallsTheNeighbourThatItHasDeclinedAtTheEnd) {
  ExchangeChunk(0);
  pairing_.OnDeclined(now_, 8);
  EXPECT_EQ(ExchangeChunk(1), std::vector<MemberId>{8});
  EXPECT_FALSE(pairing_.Allows(now_, 7));
}

TEST_F(PairingTest, AllowsAllAfterShortExchangesAndASingleStall) {
  for (const Duration takes : {5ms, 5ms, 900ms}) {
    ExchangeChunk(0, takes);
    EXPECT_TRUE(pairing_.Allows(now_, 8));
  }
}

}  // namespace
}  // namespace grapevine::gossip
