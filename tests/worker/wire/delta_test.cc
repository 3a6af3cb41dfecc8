#include "worker/wire/delta.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <limits>
#include <numeric>
#include <random>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/wire/average.h"

namespace grapevine::wire {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;

struct End {
  explicit End(std::vector<float> values, uint8_t scale = kFirstScale)
      : weights(std::move(values)), scales(DeltaBlocks(weights.size()), scale) {}

  std::vector<float> weights;
  std::vector<uint8_t> scales;
  std::vector<float> difference = std::vector<float>(weights.size());
  std::vector<std::byte> codes;
};

void Exchange(Encoding encoding, uint64_t seed, End& a, End& b) {
  for (End* end : {&a, &b}) {
    end->codes.resize(DeltaBytes(encoding, end->weights.size()));
    EncodeDelta(encoding, end->weights, end->scales, seed, end->codes);
  }
  DecodeDelta(encoding, a.codes, b.codes, a.scales, a.difference);
  DecodeDelta(encoding, b.codes, a.codes, b.scales, b.difference);
}

std::vector<float> Around(std::vector<float> values, float deviation, uint32_t seed) {
  std::mt19937 random(seed);
  std::normal_distribution<float> normal(0, deviation);
  for (float& value : values) value += normal(random);
  return values;
}

// Of the decoded difference, relative to the true one.
double Error(const End& a, const End& b) {
  double error = 0, whole = 0;
  for (size_t i = 0; i < a.weights.size(); ++i) {
    const double wanted = b.weights[i] - a.weights[i];
    error += std::pow(a.difference[i] - wanted, 2);
    whole += wanted * wanted;
  }
  return std::sqrt(error / whole);
}

class DeltaTest : public testing::TestWithParam<Encoding> {};

TEST_P(DeltaTest, BothEndsGetOppositeDifferencesAndTheSameScalesFromAnyWeights) {
  for (uint32_t seed = 1; seed <= 300; ++seed) {
    std::mt19937 random(seed);
    const auto any = [&](size_t size) {
      std::vector<float> values(size);
      for (float& value : values) value = std::bit_cast<float>(static_cast<uint32_t>(random()));
      return seed % 2 == 0 ? values : Around(std::vector<float>(size), 1, random());
    };
    const size_t size = 1 + random() % 800;
    const auto scale = static_cast<uint8_t>(seed < 10 ? 255 * (seed / 5) : random());
    End a(any(size), scale), b(any(size), scale);
    Exchange(GetParam(), random(), a, b);
    for (size_t i = 0; i < size; ++i) {
      ASSERT_TRUE(std::isfinite(a.difference[i])) << seed;
      ASSERT_EQ(a.difference[i], -b.difference[i]) << seed;
    }
    ASSERT_EQ(a.scales, b.scales) << seed;
  }
}

TEST_P(DeltaTest, EqualWeightsHaveNoDifference) {
  for (const uint8_t scale : {0, 60, 96, 255}) {
    End a(Around(std::vector<float>(700), 3, 1), scale), b = a;
    Exchange(GetParam(), 5, a, b);
    EXPECT_THAT(a.difference, Each(0.0f));
    EXPECT_THAT(a.scales, Each(std::max(scale - 1, 0)));
  }
}

TEST_P(DeltaTest, TheDifferenceIsRightOnAverage) {
  const std::vector<float> x = Around(std::vector<float>(300), 10, 1), y = Around(x, 0.1f, 2);
  std::vector<double> mean(x.size());
  for (uint64_t seed = 0; seed < 4000; ++seed) {
    End a(x, 96), b(y, 96);  // a reach of 1
    Exchange(GetParam(), 1000 * seed, a, b);
    for (size_t i = 0; i < x.size(); ++i) mean[i] += a.difference[i] / 4000.0;
  }
  for (size_t i = 0; i < x.size(); ++i) ASSERT_NEAR(mean[i], y[i] - x[i], 0.01) << i;
}

TEST_P(DeltaTest, TheScaleFindsDifferencesOfAnySizeAndStaysThere) {
  const double most_error = GetParam() == Encoding::kDelta4 ? 0.36 : 0.72;
  for (const float deviation : {1e-5f, 1e-3f, 0.1f, 10.0f}) {
    End a(Around(std::vector<float>(5000), 1, 1)), b = a;
    for (uint32_t exchange = 0; exchange < 100; ++exchange) {
      b.weights = Around(a.weights, deviation, exchange + 2);
      Exchange(GetParam(), uint64_t{1000} * exchange, a, b);
      if (exchange < 15) continue;
      ASSERT_LT(Error(a, b), most_error) << deviation << " in exchange " << exchange;
    }
  }
}

TEST_P(DeltaTest, TheScaleFollowsFewWeightsThatDifferAmongEqualOnes) {
  End a(Around(std::vector<float>(20 * kDeltaBlock), 1, 1)), b = a;
  double errors = 0;
  for (uint32_t exchange = 0; exchange < 110; ++exchange) {
    const std::vector<float> moved = Around(a.weights, 0.1f, exchange + 2);
    for (size_t i = 0; i < moved.size(); i += 8) b.weights[i] = moved[i];
    Exchange(GetParam(), uint64_t{1000} * exchange, a, b);
    if (exchange >= 10) errors += Error(a, b);
  }
  EXPECT_LT(errors / 100, 0.72) << "1: they do not mix at all";
}

TEST_P(DeltaTest, TheNormTellsOfWeightsThatAreNotFinite) {
  End a(std::vector<float>(257, 2));
  a.codes.resize(DeltaBytes(GetParam(), 257));
  EXPECT_EQ(EncodeDelta(GetParam(), a.weights, a.scales, 1, a.codes), 4 * 257);
  for (const float bad : {std::numeric_limits<float>::quiet_NaN(), HUGE_VALF}) {
    a.weights.back() = bad;
    EXPECT_FALSE(std::isfinite(EncodeDelta(GetParam(), a.weights, a.scales, 1, a.codes)));
  }
}

INSTANTIATE_TEST_SUITE_P(Bits, DeltaTest, testing::Values(Encoding::kDelta4, Encoding::kDelta3),
                         [](const auto& each) { return each.index == 0 ? "4" : "3"; });

// Members on other machines rely on these bytes.
TEST(Delta, ABlockHasAPlaneForEachBit) {
  std::vector<float> weights(10);
  weights[1] = 0.75f;  // 3 steps
  weights[9] = -0.5f;  // -2 steps, which is 6
  std::vector<uint32_t> words(3 * 8);
  const uint8_t scale = 96;
  EncodeDelta(Encoding::kDelta3, weights, {&scale, 1}, 7, std::as_writable_bytes(std::span(words)));
  EXPECT_THAT((std::vector{words[1], words[9], words[17]}), ElementsAre(0b01, 0b11, 0b10));
  EXPECT_EQ(std::accumulate(words.begin(), words.end(), 0u), 6u);
}

// Members of two releases must get the same differences and scales, or the sum of their models
// moves.
TEST_P(DeltaTest, CodesDifferencesAndScalesAreThoseOfRelease03) {
  std::mt19937 random(1);
  uint32_t checksum = 0;
  for (uint32_t round = 0; round < 400; ++round) {
    // Multiples of the step, so that no machine rounds them in another way.
    std::vector<float> x(1 + random() % 800), y(x.size());
    const uint32_t width = 1 + round % 20, one_in = 1 + round / 20;
    for (size_t i = 0; i < x.size(); ++i) {
      x[i] = y[i] = static_cast<float>(random() % 64) / 4 - 8;
      if (random() % one_in != 0) continue;
      y[i] += static_cast<float>(random() % width) / (GetParam() == Encoding::kDelta4 ? 8 : 4);
    }
    End a(x, 96), b(y, 96);
    Exchange(GetParam(), round, a, b);
    checksum = Crc32c(a.codes, Crc32c(b.codes, checksum));
    for (const End* end : {&a, &b}) {
      checksum = Crc32c(std::as_bytes(std::span(end->difference)), checksum);
      checksum = Crc32c(std::as_bytes(std::span(end->scales)), checksum);
    }
  }
  EXPECT_EQ(checksum, GetParam() == Encoding::kDelta4 ? 335063384u : 4010333405u);
}

TEST(Delta, StatisticsAreNotCoded) {
  EXPECT_EQ(CodedIn({.offset = 10, .elements = 5}, 100), 5u);
  EXPECT_EQ(CodedIn({.offset = 10, .elements = 5}, 12), 2u);
  EXPECT_EQ(CodedIn({.offset = 10, .elements = 5}, 10), 0u);
  EXPECT_EQ(CodedIn({.offset = 10, .elements = 5}, 3), 0u);
}

}  // namespace
}  // namespace grapevine::wire
