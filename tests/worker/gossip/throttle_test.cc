#include "worker/gossip/throttle.h"

#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

// The chunks that are sent in two seconds, on a link that carries one in `link_time`.
uint32_t SentThrough(Throttle& throttle, Duration link_time) {
  uint32_t next = 0;
  for (Time now{}; now < Time() + 2s; now += link_time) {
    throttle.OnTime(now, next);
    if (throttle.Allows(next)) ++next;
  }
  return next;
}

TEST(Throttle, LimitsOnlyALinkThatIsFaster) {
  Throttle fast(Time(), 2ms, 0), slow = fast;
  EXPECT_NEAR(SentThrough(fast, 100us), 1000, 6);
  EXPECT_TRUE(fast.has_limited());
  EXPECT_EQ(SentThrough(slow, 4ms), 500u);
  EXPECT_FALSE(slow.has_limited());
}

TEST(Throttle, ThePeerNeverTimesOut) {
  Throttle throttle(Time(), 60s, 0);
  EXPECT_EQ(SentThrough(throttle, 1ms), 8u);
}

TEST(Throttle, DoesNotCatchUpUnlessItIsOpened) {
  Throttle throttle(Time(), 20ms, 0);
  for (int i = 0; i < 10; ++i) throttle.OnTime(Time() + 10s, 3);
  EXPECT_FALSE(throttle.Allows(3));
  throttle.Open();
  throttle.OnTime(Time() + 20s, 3);
  EXPECT_TRUE(throttle.Allows(1'000'000));
}

}  // namespace
}  // namespace grapevine::gossip
