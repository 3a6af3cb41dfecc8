#include "worker/gossip/exchange_limit.h"

#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

TEST(ExchangeLimit, IsTheLowerOfTwoThatOnlyGrow) {
  ExchangeLimit limit(5, kNoLimit, 1s);
  limit.OnAccept(3);
  EXPECT_EQ(limit.end(), 3u);
  limit.OnAllow(8);
  limit.OnAllow(4);
  EXPECT_FALSE(limit.OnTime(Time(), 2, 0));
  EXPECT_EQ(limit.end(), 5u);
  EXPECT_TRUE(limit.OnTime(Time(), 9, 0));
  EXPECT_EQ(limit.end(), 8u);
}

TEST(ExchangeLimit, BothEndsKnowWhetherOneHadALimit) {
  for (const uint32_t passive : {3u, kNoLimit}) {
    ExchangeLimit active(kNoLimit, kNoLimit, 1s);
    active.OnAccept(passive);
    EXPECT_EQ(active.was_set(), passive == 3);
    EXPECT_EQ(ExchangeLimit(passive, kNoLimit, 1s).was_set(), passive == 3);
  }
}

TEST(ExchangeLimit, DoesNotStandStillWhileItFollowsThePeer) {
  ExchangeLimit limit(0, kNoLimit, 10s);
  for (uint32_t chunk = 0; chunk < 5; ++chunk) limit.OnTime(Time() + chunk * 1s, chunk, chunk);
  EXPECT_EQ(limit.Stood(Time() + 4s), 0s);
}

TEST(ExchangeLimit, KeepsThePeerFromTimingOutAndThenIgnoresIt) {
  ExchangeLimit limit(9, 2, 10s);
  Time now{};
  int told = 0;
  limit.OnTime(now, 9, 2);
  while (limit.end() == 2) {
    now = limit.wake_at();
    told += limit.OnTime(now, 9, 2) ? 1 : 0;
  }
  EXPECT_EQ(told, 39);
  EXPECT_EQ(limit.end(), 9u);
  EXPECT_EQ(limit.Stood(now + 60s), 10s);
}

}  // namespace
}  // namespace grapevine::gossip
