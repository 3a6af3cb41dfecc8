#include "worker/gossip/adaptive_timeout.h"

#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

TEST(AdaptiveTimeout, BeginsAtTheLeastAndDoublesUpToTheMost) {
  AdaptiveTimeout timeout;
  EXPECT_EQ(timeout.deadline(), 1s);
  for (Duration expected :
       {Duration(2s), Duration(4s), Duration(8s), Duration(10s), Duration(10s)}) {
    timeout.OnTimeout();
    EXPECT_EQ(timeout.deadline(), expected);
  }
}

TEST(AdaptiveTimeout, SuccessBringsItBack) {
  AdaptiveTimeout timeout;
  for (int i = 0; i < 20; ++i) timeout.OnTimeout();
  for (int i = 0; i < 5; ++i) timeout.OnCompleted(1ms);
  EXPECT_EQ(timeout.deadline(), 1s);
}

TEST(AdaptiveTimeout, FollowsWhatExchangesTake) {
  AdaptiveTimeout timeout;
  timeout.OnCompleted(2s);
  EXPECT_EQ(timeout.deadline(), 4s);
  timeout.OnCompleted(1ms);
  EXPECT_GT(timeout.deadline(), 3s);  // one quick one does not undo it
  for (int i = 0; i < 50; ++i) timeout.OnCompleted(1ms);
  EXPECT_EQ(timeout.deadline(), 1s);
  timeout.OnCompleted(3600s);
  EXPECT_EQ(timeout.deadline(), 10s);
}

}  // namespace
}  // namespace grapevine::gossip
