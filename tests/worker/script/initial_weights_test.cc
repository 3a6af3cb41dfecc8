#include "worker/script/initial_weights.h"

#include "gtest/gtest.h"
#include "tests/manual_clock.h"

namespace grapevine::script {
namespace {

class InitialWeightsTest : public testing::Test {
 protected:
  const wire::ChunkGrid grid_{.elements = 3, .chunk_elements = 2};
  std::vector<float> weights_{1, 2, 3};
  ManualClock clock_;
  InitialWeights initial_{weights_, grid_, {7, 9}, clock_};
};

TEST_F(InitialWeightsTest, MatchOnlyAJoinerWithTheSameWeightsAndFrozenTensors) {
  EXPECT_EQ(initial_.offer(), nullptr);
  ASSERT_TRUE(initial_.OnWeights());
  const uint32_t offered = initial_.offer()->digest;
  EXPECT_EQ(InitialWeights(weights_, grid_, {9, 7}, clock_).digest(), offered);
  EXPECT_NE(InitialWeights(weights_, grid_, {7, 8}, clock_).digest(), offered);
  weights_.back() = 4;
  EXPECT_NE(InitialWeights(weights_, grid_, {7, 9}, clock_).digest(), offered);
}

TEST_F(InitialWeightsTest, AScriptThatBeginsWithOtherWeightsNeitherOffersNorAsksForThem) {
  weights_.back() = 4;
  EXPECT_FALSE(initial_.OnWeights());
  EXPECT_EQ(initial_.offer(), nullptr);
  EXPECT_EQ(initial_.digest(), 0u);
}

TEST_F(InitialWeightsTest, TheOfferEndsWhenTheScriptGetsNewWeights) {
  EXPECT_TRUE(initial_.OnWeights());
  EXPECT_FALSE(initial_.OnWeights());
  EXPECT_EQ(initial_.offer(), nullptr);
}

TEST_F(InitialWeightsTest, TheOfferEndsAfterThirtySeconds) {
  initial_.OnWeights();
  clock_.Advance(29s);
  EXPECT_NE(initial_.offer(), nullptr);
  clock_.Advance(1s);
  EXPECT_EQ(initial_.offer(), nullptr);
}

TEST_F(InitialWeightsTest, NoOfferBeginsOnceItIsWithdrawn) {
  initial_.Withdraw();
  EXPECT_FALSE(initial_.OnWeights());
  EXPECT_EQ(initial_.offer(), nullptr);
}

TEST_F(InitialWeightsTest, TheOfferEndsAfterATenthOfTheJob) {
  initial_.OnWeights();
  initial_.OnProgress(0.1);
  EXPECT_NE(initial_.offer(), nullptr);
  initial_.OnProgress(0.11);
  EXPECT_EQ(initial_.offer(), nullptr);
}

}  // namespace
}  // namespace grapevine::script
