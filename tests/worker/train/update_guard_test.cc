#include "worker/train/update_guard.h"

#include <cmath>
#include <limits>

#include "gtest/gtest.h"

namespace grapevine::train {
namespace {

class UpdateGuardTest : public testing::Test {
 protected:
  using Verdict = UpdateGuard::Verdict;

  UpdateGuardTest() { guard_.Set({.rejects = true}); }

  bool Accepts(double length, double rate = 1) {
    return guard_.Judge({.length = length, .rate = rate}) == Verdict::kAccepted;
  }
  void Train(int updates, double length, double rate = 1) {
    for (int i = 0; i < updates; ++i) ASSERT_TRUE(Accepts(length, rate)) << i;
  }

  UpdateGuard guard_;
};

TEST_F(UpdateGuardTest, RejectsMoreThan100TimesTheMedian) {
  Train(8, 2);
  EXPECT_TRUE(Accepts(200));
  EXPECT_EQ(guard_.Judge({.length = 202, .rate = 1}), Verdict::kRejected);
  EXPECT_EQ(guard_.counts().rejected, 1);
  EXPECT_EQ(guard_.counts().healthy, 9);
  EXPECT_EQ(guard_.counts().healthy_in_a_row, 0);
  EXPECT_EQ(guard_.counts().large_ratio, 101);
  EXPECT_EQ(guard_.counts().largest_ratio, 101);
}

TEST_F(UpdateGuardTest, RejectedUpdatesDoNotEnterTheMedian) {
  Train(8, 1);
  for (int i = 0; i < 100; ++i) EXPECT_FALSE(Accepts(1000));
  EXPECT_EQ(guard_.counts().median_size, 1);
  EXPECT_TRUE(Accepts(1));
}

TEST_F(UpdateGuardTest, DiscardsWhatIsNotFiniteWhateverTheSettingsAndTheRate) {
  guard_.Set({});
  Train(1, 1);
  for (const double rate : {0.0, 1.0}) {
    EXPECT_EQ(guard_.Judge({.length = std::numeric_limits<double>::quiet_NaN(), .rate = rate}),
              Verdict::kNotFinite);
  }
  EXPECT_EQ(guard_.counts().healthy_in_a_row, 0);
  EXPECT_EQ(guard_.counts().rejected, 0);
}

TEST_F(UpdateGuardTest, WeightDecayAloneIsNoMeasureForRealSteps) {
  for (int i = 0; i < 100; ++i) guard_.Judge({.length = 1, .rate = 1, .without_signal = 1.5});
  EXPECT_EQ(guard_.counts().median_size, 0);
  Train(8, 400);
  for (int i = 0; i < 100; ++i) guard_.Judge({.length = 1, .rate = 1, .without_signal = 1.5});
  EXPECT_EQ(guard_.counts().median_size, 400);
  EXPECT_FALSE(Accepts(400'000));
}

TEST_F(UpdateGuardTest, JudgesAnEditAgainstTheWeightsAndAStepAgainstEarlierOnes) {
  const auto judge = [this](double length, double of_steps) {
    return guard_.Judge({.length = length, .rate = 1, .of_steps = of_steps, .weights = 1000});
  };
  Train(32, 1);
  EXPECT_EQ(judge(2000, 1), Verdict::kAccepted);
  EXPECT_EQ(judge(2001, 1), Verdict::kRejected);
  EXPECT_EQ(judge(500, 50), Verdict::kRejected);
  EXPECT_EQ(guard_.counts().median_size, 1);
}

TEST_F(UpdateGuardTest, AcceptsTheFirstUpdates) {
  for (int i = 0; i < 8; ++i) EXPECT_TRUE(Accepts(std::pow(1000, i)));
}

TEST_F(UpdateGuardTest, UsesThePeersScaleUntilItHasItsOwn) {
  guard_.Set({.rejects = true, .peers = {.length = 1, .size = 1}});
  for (int i = 0; i < 20; ++i) EXPECT_FALSE(Accepts(1000));
  Train(8, 50);
  EXPECT_TRUE(Accepts(1000));
}

TEST_F(UpdateGuardTest, AcceptsWhatTheRateOrTheNumberOfStepsExplains) {
  Train(32, 1e-6, 1e-6);
  EXPECT_TRUE(Accepts(1, 1));
  EXPECT_FALSE(Accepts(1000, 1));
}

TEST_F(UpdateGuardTest, AcceptsAChangeThatDoesNotShrinkWithTheRate) {
  Train(32, 1);
  EXPECT_TRUE(Accepts(10, 1e-6));
  EXPECT_FALSE(Accepts(11, 1e-6));
}

TEST_F(UpdateGuardTest, NeitherJudgesNorCountsAChangeWithoutARate) {
  Train(8, 1);
  Train(100, 1e6, 0);
  EXPECT_EQ(guard_.counts().healthy, 8);
  EXPECT_FALSE(Accepts(1000));
}

TEST_F(UpdateGuardTest, UpdatesThatRoundToZeroDoNotEnterTheMedian) {
  for (int i = 0; i < 10; ++i) {
    Train(20, 0);
    Train(1, 1);
  }
  EXPECT_EQ(guard_.counts().median_size, 1);
}

TEST_F(UpdateGuardTest, AcceptsAHarmlessLength) {
  Train(8, 1e-9);
  EXPECT_EQ(guard_.Judge({.length = 1, .rate = 1, .harmless = 1}), Verdict::kAccepted);
  EXPECT_EQ(guard_.Judge({.length = 2, .rate = 1, .harmless = 1}), Verdict::kRejected);
}

TEST_F(UpdateGuardTest, AcceptsGradientsThatReturnAfterTheyHaveVanished) {
  Train(32, 1);
  Train(1000, 1e-9);
  EXPECT_TRUE(Accepts(19));
  EXPECT_FALSE(Accepts(21));
}

TEST_F(UpdateGuardTest, AWorkerThatJoinsWhileGradientsVanishAcceptsTheirReturn) {
  guard_.Set({.rejects = true, .peers = {.length = 1e-9, .size = 0.2}});
  Train(1000, 1e-9);
  EXPECT_TRUE(Accepts(19));
  EXPECT_FALSE(Accepts(21));
}

TEST_F(UpdateGuardTest, FollowsUpdatesThatGrowGradually) {
  for (int i = 0; i < 200; ++i) EXPECT_TRUE(Accepts(std::pow(1.2, i))) << i;
}

TEST_F(UpdateGuardTest, MeasuresAgainAfterARestart) {
  guard_.Set({.rejects = true, .peers = {.length = 1, .size = 1}});
  Train(32, 1);
  guard_.Restart();
  EXPECT_EQ(guard_.counts().scale.size, 0);
  Train(8, 1000);
  EXPECT_FALSE(Accepts(1e6));
}

TEST_F(UpdateGuardTest, OnlyCountsLargeUpdatesWhileItIsOffAndGetsUsedToThem) {
  Train(32, 1);
  guard_.Set({.rejects = false});
  Train(32, 1000);
  EXPECT_EQ(guard_.counts().accepted_large, 16);
  guard_.Set({.rejects = true});
  EXPECT_TRUE(Accepts(1000));
  EXPECT_EQ(guard_.counts().rejected, 0);
}

}  // namespace
}  // namespace grapevine::train
