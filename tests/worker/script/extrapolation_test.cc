#include "worker/script/extrapolation.h"

#include <random>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

// For a script whose gradients are noise.
Extrapolation AfterTraining(float momentum, double exchange_steps = 16, int64_t steps = 1,
                            bool is_part = false) {
  std::mt19937_64 random(1);
  std::normal_distribution<float> normal;
  std::vector<float> update(4000);
  Extrapolation extrapolation;
  for (int i = 0; i < 60; ++i) {
    const std::vector<float> before = update;
    for (float& each : update) each = momentum * each + normal(random);
    extrapolation.Reset(steps, is_part);
    extrapolation.Predict(before, update, exchange_steps);
  }
  return extrapolation;
}

TEST(ExtrapolationTest, FollowsTheMomentum) {
  EXPECT_NEAR(AfterTraining(0.95f).prediction(), 4, 0.01);
  EXPECT_EQ(AfterTraining(0.95f).Lookahead(0), 1);
  EXPECT_NEAR(AfterTraining(0.5f).prediction(), 0.5, 0.05);
  for (const float momentum : {0.0f, -0.9f}) {
    EXPECT_NEAR(AfterTraining(momentum).prediction(), 0, 0.02);
    EXPECT_NEAR(AfterTraining(momentum).Lookahead(1), 0, 0.02);
  }
}

TEST(ExtrapolationTest, CountsStepsAndLooksNoFurtherThanAnExchangeTakes) {
  EXPECT_NEAR(AfterTraining(0.95f, 16, /*steps=*/8).prediction(), 0.5, 0.01);
  EXPECT_EQ(AfterTraining(0.95f, 16, /*steps=*/8).Lookahead(0), 0.125);
  EXPECT_NEAR(AfterTraining(0.95f, 2).prediction(), 2, 0.01);
}

TEST(ExtrapolationTest, APartIsPredictedByLessThanHalfOfItsUpdate) {
  for (const int64_t steps : {1, 2, 4, 8}) {
    const Extrapolation part = AfterTraining(0.95f, 16, steps, /*is_part=*/true);
    EXPECT_FLOAT_EQ(part.prediction(), 0.4f);
  }
}

TEST(ExtrapolationTest, WithoutAPredictionTheLookaheadFollowsTheMembers) {
  Extrapolation extrapolation = AfterTraining(0.95f);
  extrapolation.Reset(2);
  EXPECT_EQ(extrapolation.prediction(), 0);
  EXPECT_FLOAT_EQ(extrapolation.Lookahead(LookaheadSteps(4)), 0.3f);
  EXPECT_EQ(extrapolation.Lookahead(LookaheadSteps(1)), 0);
  extrapolation.Reset(0);
  EXPECT_EQ(extrapolation.Lookahead(LookaheadSteps(4)), 0);
}

}  // namespace
}  // namespace grapevine::script
