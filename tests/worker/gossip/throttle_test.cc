#include "worker/gossip/throttle.h"

#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

// The chunks that are sent in two seconds, on a link that carries one in `link_time`.
uint32_t SentThrough(Throttle& throttle, Duration chunk_time, Duration link_time) {
  uint32_t next = 0;
  for (Time now{}; now < Time() + 2s; now += link_time) {
    throttle.OnTime(now, chunk_time, next);
    if (throttle.Allows(next)) ++next;
  }
  return next;
}

TEST(Throttle, LimitsOnlyALinkThatIsFaster) {
  Throttle fast(Time(), 20ms, 0), slow = fast;  // 2 chunks in the first 40 ms
  EXPECT_NEAR(SentThrough(fast, 2ms, 100us), 982, 11);
  EXPECT_TRUE(fast.has_limited());
  EXPECT_EQ(SentThrough(slow, 2ms, 4ms), 492u);
  EXPECT_FALSE(slow.has_limited());
}

TEST(Throttle, ThePeerNeverTimesOut) {
  Throttle throttle(Time(), 60s, 0);
  EXPECT_EQ(SentThrough(throttle, 60s, 1ms), 8u);
}

TEST(Throttle, DoesNotCatchUpUnlessItIsOpened) {
  Throttle throttle(Time(), 30ms, 0);
  for (int i = 0; i < 10; ++i) throttle.OnTime(Time() + 10s, 30ms, 3);
  EXPECT_FALSE(throttle.Allows(3));
  throttle.Open();
  throttle.OnTime(Time() + 20s, 30ms, 3);
  EXPECT_TRUE(throttle.Allows(1'000'000));
}

}  // namespace
}  // namespace grapevine::gossip
