#include "worker/script/rounded_merge.h"

#include <algorithm>
#include <cmath>
#include <random>
#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/script/imitated_weights.h"

namespace grapevine::script {
namespace {

// A script with two blocks, which begin as zeros.
class RoundedMergeTest : public testing::Test {
 protected:
  static constexpr size_t kSize = 2 * kCodeBlock;

  RoundedMergeTest() { HandOver(); }

  void HandOver() {
    script_.Put({0, kSize});
    AddUpdate(own_, codes_);
  }
  void HandBack(float lookahead) {
    WriteChanges(own_, lookahead, codes_);
    script_.Add({0, kSize});
  }
  std::vector<float> Weights(float prediction = 0) const {
    std::vector<float> weights(kSize);
    ReadPredicted(own_, prediction, weights);
    return weights;
  }
  double Measure() {
    script_.Put({0, kSize});
    return std::sqrt(MeasureUpdate(own_, codes_).update);
  }

  std::vector<float> buffer_ = std::vector<float>(kSize);
  ImitatedWeights script_{buffer_, kSize};
  Codes codes_{{reinterpret_cast<int16_t*>(buffer_.data()), kSize},
               {reinterpret_cast<uint8_t*>(&buffer_[kSize / 2]), 2}};
  std::vector<int16_t> base_ = std::vector<int16_t>(kSize), offsets_ = base_, updates_ = base_;
  std::vector<uint8_t> exponents_{32, 32};
  RoundedWeights own_{base_, offsets_, updates_, exponents_};
};

TEST_F(RoundedMergeTest, ABlockOfZerosTakesAnyChangeAtOnce) {
  for (const float change : {1e-20f, 0x1p-10f, -0x1p100f}) {
    std::vector<float> changes(kSize);
    changes[40] = change;
    AddChanges(own_, changes);
    HandBack(0);
    EXPECT_NEAR(script_.values[40], change, std::abs(change) * 0x1p-12);
    EXPECT_EQ(std::ranges::count(script_.values, 0), kSize - 1);
  }
}

TEST_F(RoundedMergeTest, ExtrapolatesOnlyWeightsThatNoMaskHasSetToZero) {
  for (const float next : {18.0f, 33.0f}) {  // with the same exponent, and with another one
    std::ranges::fill(script_.values, next - 2);
    HandOver();
    std::ranges::fill(script_.values, next);
    script_.values[1] = 0;
    HandOver();
    EXPECT_EQ(Weights(3)[0], next + 6);
    EXPECT_EQ(Weights(3)[1], 0);
    HandBack(0.5f);
    EXPECT_EQ(script_.values[0], next + 1);
    EXPECT_EQ(script_.values[1], 0);
    EXPECT_EQ(Weights()[0], next);
    HandBack(0);
    EXPECT_EQ(script_.values[0], next);
  }
}

TEST_F(RoundedMergeTest, TellsValuesThatAreNotFiniteFromLargeOnes) {
  script_.values[3] = 3;
  script_.values[50] = -4;
  EXPECT_EQ(Measure(), 5);
  for (const float value : {INFINITY, -INFINITY, NAN}) {
    script_.values[63] = value;
    EXPECT_TRUE(std::isnan(Measure()));
  }
  script_.values[63] = 3e38f;
  EXPECT_TRUE(std::isfinite(Measure()));
  EXPECT_GT(Measure(), 1e19);
}

TEST_F(RoundedMergeTest, MixesHalfOfTheDifferenceButNothingThatIsNotFinite) {
  std::ranges::fill(script_.values, 64.0f);
  HandOver();
  const std::vector<float> sent = Weights();
  std::vector<float> arrived(kSize, 66);
  const auto mix = [&] {
    return MixInto(own_, std::as_bytes(std::span(sent)).data(),
                   std::as_bytes(std::span(arrived)).data());
  };
  const wire::MixResult sums = mix();
  EXPECT_EQ(sums.distance_sq, 4 * kSize);
  EXPECT_EQ(sums.norm_sq, 64 * 64 * kSize);
  for (const float value : {INFINITY, -INFINITY, NAN}) {
    arrived[5] = value;
    EXPECT_TRUE(std::isnan(mix().distance_sq));
  }
  EXPECT_EQ(Weights(), std::vector<float>(kSize, 65));
}

// Steps, changes and lookaheads of all sizes, in any order.
TEST_F(RoundedMergeTest, NoCodeOverflows) {
  std::mt19937_64 random(1);
  const auto uniform = [&](float least, float most) {
    return std::uniform_real_distribution(least, most)(random);
  };
  for (int round = 0; round < 20'000; ++round) {
    std::vector<float> changes(kSize), expected = Weights();
    const float size = std::exp2(uniform(-6, 2)), mean = uniform(-size, size);
    for (float& change : changes) change = mean + uniform(-size, size) / 4;
    const std::vector<float> script_before = script_.values;
    switch (random() % 4) {
      case 0:
        AddChanges(own_, changes);
        break;
      case 1:
        std::ranges::fill(changes, 0.0f);
        HandBack(uniform(0, 1));
        break;
      default:
        script_.values = changes;
        for (size_t i = 0; i < kSize; ++i) changes[i] -= script_before[i];
        HandOver();
    }
    float largest = 0;
    for (size_t i = 0; i < kSize; ++i) {
      largest = std::max(
          {largest, std::abs(expected[i]), std::abs(changes[i]), std::abs(script_before[i])});
    }
    const std::vector<float> found = Weights();
    for (size_t i = 0; i < kSize; ++i) {
      ASSERT_NEAR(found[i], expected[i] + changes[i], largest * 0x1p-10) << round;
    }
  }
}

}  // namespace
}  // namespace grapevine::script
