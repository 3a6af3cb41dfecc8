#include "worker/builtin/optimizer/clip.h"

#include <gtest/gtest.h>

#include <cmath>
#include <random>
#include <vector>

namespace grapevine::optimizer {
namespace {

TEST(ClipTest, ShortensWhatIsTooLongAndKeepsItsDirection) {
  std::vector<float> gradient = {3, -4, 0};
  EXPECT_DOUBLE_EQ(ClipToNorm(gradient, 1), 5);
  EXPECT_FLOAT_EQ(gradient[0], 0.6f);
  EXPECT_FLOAT_EQ(gradient[1], -0.8f);
  EXPECT_EQ(gradient[2], 0);
}

TEST(ClipTest, LeavesAloneWhatIsShortEnough) {
  for (const double max_norm : {5.0, 5.5, 1e6}) {
    std::vector<float> gradient = {3, -4};
    EXPECT_DOUBLE_EQ(ClipToNorm(gradient, max_norm), 5);
    EXPECT_EQ(gradient, (std::vector<float>{3, -4}));
  }
}

TEST(ClipTest, HasNothingToShortenInZerosOrNothing) {
  std::vector<float> zeros(9);
  EXPECT_EQ(ClipToNorm(zeros, 1e-6), 0);
  EXPECT_EQ(zeros, std::vector<float>(9));
  EXPECT_EQ(ClipToNorm({}, 1), 0);
}

TEST(ClipTest, TakesWhateverAFloatCanHold) {
  std::vector<float> huge(3, 3e38f);
  EXPECT_NEAR(ClipToNorm(huge, 1), std::sqrt(3) * 3e38, 1e33);
  for (const float value : huge) EXPECT_NEAR(value, 1 / std::sqrt(3), 1e-6);
  std::vector<float> tiny(3, 1e-38f);
  EXPECT_NEAR(ClipToNorm(tiny, 1e-6), std::sqrt(3) * 1e-38, 1e-43);
  EXPECT_EQ(tiny[0], 1e-38f);
}

// Of every length around the width of the loop, against the plain sum.
TEST(ClipTest, CountsEveryElementOnce) {
  std::mt19937 random(1);
  std::normal_distribution<float> normal;
  for (size_t size = 1; size < 40; ++size) {
    std::vector<float> gradient(size);
    double squares = 0;
    for (float& value : gradient) {
      value = normal(random);
      squares += double{value} * double{value};
    }
    EXPECT_NEAR(ClipToNorm(gradient, 0.5), std::sqrt(squares), 1e-12) << size;
    EXPECT_LE(ClipToNorm(gradient, 1e6), 0.5 * (1 + 1e-6)) << size;
  }
}

TEST(RelativeLimitTest, FollowsTheGradientsAndShortensOutliers) {
  RelativeLimit limit;
  const auto clip = [&limit](float length) {
    std::vector<float> gradient = {length, 0};
    EXPECT_FLOAT_EQ(static_cast<float>(limit.Clip(gradient, 10)), length);
    return gradient[0];
  };
  EXPECT_FLOAT_EQ(clip(3), 3) << "the first has nothing to be compared with";
  EXPECT_FLOAT_EQ(clip(5.9f), 5.9f);
  EXPECT_LT(clip(1e9f), 6.4f);
  for (int i = 0; i < 40; ++i) EXPECT_LT(clip(1e9f), 12) << "a model that diverges is held back";
  for (int i = 0; i < 200; ++i) clip(0.1f);
  EXPECT_NEAR(clip(3), 0.2, 1e-3);
  for (int i = 0; i < 500; ++i) clip(50);
  EXPECT_FLOAT_EQ(clip(50), 50) << "what stays long is taken as it is";
}

// Most batches are learned already; one in eight has a sample that is not.
TEST(RelativeLimitTest, KeepsTheLongGradientsOfAModelThatFitsItsData) {
  for (const double rate : {0.0, 0.01, 0.08}) {
    RelativeLimit limit;
    for (int step = 0; step < 2000; ++step) {
      const float length = step % 8 == 7 ? 2 : 0.01f;
      std::vector<float> gradient = {length};
      limit.Clip(gradient, rate);
      ASSERT_EQ(gradient[0], length) << "step " << step << " at rate " << rate;
    }
    std::vector<float> outlier = {1000};
    limit.Clip(outlier, 0.08);
    EXPECT_FLOAT_EQ(outlier[0], 2.5f);
  }
}

TEST(RelativeLimitTest, BeginsWithTheFirstGradientThatIsNotZero) {
  RelativeLimit limit;
  std::vector<float> gradient = {0, 0};
  EXPECT_EQ(limit.Clip(gradient, 10), 0);
  gradient = {3, 4};
  EXPECT_EQ(limit.Clip(gradient, 10), 5);
  EXPECT_EQ(gradient, (std::vector<float>{3, 4}));
}

}  // namespace
}  // namespace grapevine::optimizer
