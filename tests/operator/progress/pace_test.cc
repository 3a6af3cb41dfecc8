#include "operator/progress/pace.h"

#include "gtest/gtest.h"

namespace grapevine::progress {
namespace {

class PaceTest : public testing::Test {
 protected:
  // Member 1 does 100 samples a second. Returns whether shares are even afterwards.
  bool After(int seconds, int64_t samples_of_second, int64_t idle) {
    for (int i = 0; i < seconds; ++i) {
      pace_.NoteDone(1, 100);
      pace_.NoteDone(2, samples_of_second);
      pace_.Tick(idle, 2, now_ += 1s);
    }
    return pace_.even();
  }

  Time now_;
  Pace pace_{now_};
};

TEST_F(PaceTest, WaitingMayTakeATenthOfTheTime) {
  EXPECT_TRUE(After(100, 100, 0));
  EXPECT_TRUE(After(29, 100, 1));
  EXPECT_FALSE(After(2, 100, 1));
}

TEST_F(PaceTest, NobodyWaitsForAMemberThatIsMuchSlower) {
  EXPECT_TRUE(After(5, 10, 0));
  EXPECT_FALSE(After(1, 10, 1));
}

TEST_F(PaceTest, SharesAreEvenAgainOnceProgressIsAlike) {
  ASSERT_FALSE(After(2, 10, 1));
  EXPECT_FALSE(After(200, 70, 0));
  EXPECT_TRUE(After(20, 95, 0));
}

}  // namespace
}  // namespace grapevine::progress
