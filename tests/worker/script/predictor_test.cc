#include "worker/script/predictor.h"

#include <algorithm>
#include <random>
#include <vector>

#include "gtest/gtest.h"
#include "worker/script/merge.h"

namespace grapevine::script {
namespace {

// A script whose gradients are noise. Its last element is a statistic.
class PredictorTest : public testing::Test {
 protected:
  static constexpr size_t kElements = 4000, kChunk = 100;

  // `at`: the element that an exchange reads after each hand-over.
  void Train(float momentum, double exchange_steps = 16, int64_t steps = 1, size_t at = 0) {
    for (int i = 0; i < 60; ++i) {
      Step(momentum, exchange_steps, steps);
      Sent(at);
    }
  }
  void Step(float momentum, double exchange_steps, int64_t steps) {
    WriteWeights(store_, buffer_);
    for (size_t i = 0; i < kElements; ++i) {
      update_[i] = momentum * update_[i] + normal_(random_);
      buffer_[i] += update_[i];
    }
    predictor_.Predict(steps, exchange_steps);
    AddUpdate(store_, buffer_);
  }
  float Sent(size_t at) const {
    float value = 0;
    store_.Encode({.offset = at, .elements = 1, .predicted = true}, api::Encoding::kFloat32,
                  std::as_writable_bytes(std::span(&value, 1)));
    return value;
  }
  float UpdatesAhead(size_t at = 7) const { return (Sent(at) - buffer_[at]) / update_[at]; }

  std::mt19937_64 random_{1};
  std::normal_distribution<float> normal_;
  std::vector<float> buffer_ = std::vector<float>(kElements), update_ = buffer_;
  store::HostStore store_{kElements, kChunk};
  Predictor predictor_{buffer_, kElements - 1, store_};
};

TEST_F(PredictorTest, FollowsTheMomentum) {
  Train(0.95f);
  EXPECT_NEAR(UpdatesAhead(), 4, 0.01);
  EXPECT_EQ(predictor_.lookahead(), 1);
  Train(0.5f);
  EXPECT_NEAR(UpdatesAhead(), 0.5, 0.05);
  for (const float momentum : {0.0f, -0.9f}) {
    Train(momentum);
    EXPECT_NEAR(UpdatesAhead(), 0, 0.02);
    EXPECT_NEAR(predictor_.lookahead().value_or(1), 0, 0.02);
  }
}

TEST_F(PredictorTest, CountsStepsAndLooksNoFurtherThanAnExchangeTakes) {
  Train(0.95f, 16, /*steps=*/8);
  EXPECT_NEAR(UpdatesAhead(), 0.5, 0.01);
  EXPECT_EQ(predictor_.lookahead(), 0.125);
  Train(0.95f, 2);
  EXPECT_NEAR(UpdatesAhead(), 2, 0.01);
  Train(0.95f, 0.5);
  EXPECT_EQ(UpdatesAhead(), 0);
  EXPECT_EQ(predictor_.lookahead(), std::nullopt);
}

TEST_F(PredictorTest, TheWeightsAndTheirSnapshotsHaveNoPrediction) {
  Train(0.95f);
  std::vector<float> all(kElements), first(kChunk);
  store_.Read(all);
  store_.Snapshot(0, first);
  EXPECT_EQ(all, buffer_);
  EXPECT_TRUE(std::ranges::equal(first, std::span(buffer_).first(kChunk)));
  predictor_.Clear();
  EXPECT_EQ(UpdatesAhead(), 0);
}

TEST_F(PredictorTest, CoversTheParametersThatAnExchangeReachesNext) {
  Train(0.95f);
  Train(0.95f, 16, 1, /*at=*/kElements - kChunk);
  EXPECT_NEAR(UpdatesAhead(kElements - 2), 4, 0.01);
  EXPECT_EQ(UpdatesAhead(kElements - 1), 0) << "the statistic";
  const size_t end = (store::HostStore::kPredictedChunks - 1) * kChunk;
  EXPECT_NEAR(UpdatesAhead(end - 1), 4, 0.01);
  EXPECT_EQ(UpdatesAhead(end), 0);
}

TEST_F(PredictorTest, PredictsNothingIfAnExchangeWouldRunPastThePredictions) {
  Train(0.95f, 1.1);
  EXPECT_EQ(UpdatesAhead(), 0);
}

TEST_F(PredictorTest, AWeightThatIsMaskedLateStaysZeroInTheStore) {
  Train(0.95f);
  for (int i = 0; i < 20; ++i) {
    WriteChanges(store_, buffer_, /*lookahead=*/1, kElements);
    buffer_[7] = 0;
    predictor_.Predict(1, 16);
    AddUpdate(store_, buffer_);
  }
  EXPECT_EQ(Sent(7), 0);
}

TEST_F(PredictorTest, EndsWhenNoExchangeAsksAnyMore) {
  Train(0.95f);
  for (int i = 0; i < 40; ++i) Step(0.95f, 16, 1);
  EXPECT_EQ(predictor_.lookahead(), std::nullopt);
  EXPECT_EQ(UpdatesAhead(), 0);
}

}  // namespace
}  // namespace grapevine::script
