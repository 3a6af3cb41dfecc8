#include "worker/gossip/hand_over.h"

#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"

namespace grapevine::gossip {
namespace {

TEST(HandOverExchanges, MoreNeighboursMakeMoreExchangesUseful) {
  EXPECT_EQ(HandOverExchanges::MostUseful(0), 0);
  EXPECT_EQ(HandOverExchanges::MostUseful(1), 1);
  EXPECT_EQ(HandOverExchanges::MostUseful(2), 2);
  EXPECT_EQ(HandOverExchanges::MostUseful(4), 3);
  EXPECT_EQ(HandOverExchanges::MostUseful(16), 5);
}

TEST(HandOverExchanges, CountsOnlyThoseThatHaveTheUpdate) {
  HandOverExchanges exchanges;
  exchanges.Begin(kNow, {.within = 10ms}, 2);
  exchanges.OnCompleted(kPeer, kNow - 1ns);
  EXPECT_FALSE(exchanges.IsPartner(kPeer));
  exchanges.OnCompleted(kPeer, kNow);
  EXPECT_TRUE(exchanges.IsPartner(kPeer));
  EXPECT_TRUE(exchanges.awaited());
  exchanges.OnCompleted(3, kNow + 1ms);
  EXPECT_FALSE(exchanges.awaited());
  EXPECT_FALSE(exchanges.wanted());
  EXPECT_EQ(exchanges.wake_at(), Time::max());
}

TEST(HandOverExchanges, StillWantsThoseThatAreNoLongerAwaited) {
  HandOverExchanges exchanges;
  exchanges.Begin(kNow, {.within = 10ms}, 1);
  EXPECT_EQ(exchanges.wake_at(), kNow + 10ms);
  exchanges.OnTime(kNow + 10ms);
  EXPECT_FALSE(exchanges.awaited());
  EXPECT_TRUE(exchanges.wanted());
}

TEST(HandOverExchanges, OnlyAScriptThatStandsStillGivesUpOnASlowOrStuckExchange) {
  const auto awaited = [](bool script_waits, Time begun_at, Duration usual) {
    HandOverExchanges exchanges;
    exchanges.Begin(kNow, {.within = 10ms, .script_waits = script_waits}, 1);
    exchanges.OnExchanging(kNow, begun_at, usual);
    return exchanges.awaited();
  };
  EXPECT_TRUE(awaited(true, kNow, 10ms));
  EXPECT_FALSE(awaited(true, kNow, 11ms));
  EXPECT_FALSE(awaited(true, kNow - 11ms, 1ms));
  EXPECT_TRUE(awaited(false, kNow - 11ms, 1s));
}

}  // namespace
}  // namespace grapevine::gossip
