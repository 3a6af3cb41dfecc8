#include "operator/coordinator/stall_detector.h"

#include "gtest/gtest.h"

namespace grapevine::coordinator {
namespace {

using topology::v1::Activity;

class StallDetectorTest : public ::testing::Test {
 protected:
  // The member makes progress, and then none for `pause`. Returns whether it is stalled.
  bool Pause(Activity::Place place, Duration pause, int64_t steps = 100) {
    report_.set_steps(steps);
    report_.mutable_activity()->set_place(place);
    report_.mutable_activity()->set_count(report_.activity().count() + 1);
    EXPECT_FALSE(After(1s));
    return After(pause);
  }
  bool After(Duration time) {
    detector_.OnReport(report_, now_ += time);
    return detector_.stalled();
  }

  Time now_{};
  topology::v1::Report report_;
  StallDetector detector_;
};

TEST_F(StallDetectorTest, APauseInAStepCountsFromThirtySeconds) {
  EXPECT_FALSE(Pause(Activity::PLACE_STEP, 30s - 1ms));
  EXPECT_TRUE(After(1ms));
  EXPECT_EQ(detector_.Describe(), "no progress for 30 s in a training step");
  EXPECT_FALSE(detector_.may_be_writing());
}

TEST_F(StallDetectorTest, FirstStepsAndEvaluationsMayTakeTwoMinutes) {
  EXPECT_FALSE(Pause(Activity::PLACE_STEP, 119s, /*steps=*/2));
  EXPECT_TRUE(After(1s));
  EXPECT_FALSE(Pause(Activity::PLACE_EVALUATION, 119s));
  EXPECT_TRUE(After(1s));
  EXPECT_TRUE(detector_.may_be_writing());
}

TEST_F(StallDetectorTest, ASilentMemberDoesNotCountAsEvaluating) {
  Pause(Activity::PLACE_STEP, 1s);
  EXPECT_FALSE(detector_.evaluates(now_));
  Pause(Activity::PLACE_EVALUATION, 10s);
  EXPECT_TRUE(detector_.evaluates(now_ + 2s));
  EXPECT_FALSE(detector_.evaluates(now_ + 3s));
}

TEST_F(StallDetectorTest, APauseIsComparedWithEarlierOnesInTheSamePlace) {
  EXPECT_TRUE(Pause(Activity::PLACE_EVALUATION, 3600s));
  EXPECT_FALSE(Pause(Activity::PLACE_EVALUATION, 5 * 3600s - 1s));
  EXPECT_TRUE(After(1s));
  EXPECT_TRUE(Pause(Activity::PLACE_LOADER, 30s));
  EXPECT_EQ(detector_.Describe(), "no progress for 30 s in its data loader");
}

TEST_F(StallDetectorTest, WaitingIsNoPause) {
  EXPECT_FALSE(Pause(Activity::PLACE_WAITING, 3600s));
  EXPECT_EQ(detector_.pause(), 0s);
  report_.mutable_activity()->set_place(Activity::PLACE_STEP);
  EXPECT_FALSE(After(1s));
  EXPECT_TRUE(After(30s));
}

TEST_F(StallDetectorTest, APauseOfTheCoordinatorDoesNotCount) {
  EXPECT_FALSE(Pause(Activity::PLACE_STEP, 1s));
  detector_.Forgive(100s);
  EXPECT_FALSE(After(128s));
  EXPECT_TRUE(After(1s));
}

TEST_F(StallDetectorTest, AWorkerThatHasReportedNoActivityIsNeverStalled) {
  EXPECT_FALSE(After(1s));
  EXPECT_FALSE(After(3600s));
  EXPECT_FALSE(detector_.known());
}

}  // namespace
}  // namespace grapevine::coordinator
