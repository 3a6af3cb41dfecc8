#include "worker/script/merge.h"

#include <cmath>
#include <limits>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

using ::testing::ElementsAre;

struct FloatArrays {
  FloatArrays(size_t elements, size_t trained)
      : weights(elements), base(elements), updates(trained) {}

  std::vector<float> weights, base;
  std::vector<int16_t> updates;
  ExactWeights own{weights, base, updates};
};

TEST(MergeTest, ExtrapolatesOnlyTrainedWeightsThatNoMaskHasSetToZero) {
  FloatArrays arrays(3, 2);
  AddUpdate(arrays.own, std::vector<float>{1, 1, 1});
  AddUpdate(arrays.own, std::vector<float>{5, 0, 5});
  std::vector<float> out(3);
  ReadPredicted(arrays.own, 2, out);
  EXPECT_THAT(out, ElementsAre(13, 0, 5));
  WriteChanges(arrays.own, 0.5f, out);
  EXPECT_THAT(out, ElementsAre(2, 0, 0));
  WriteChanges(arrays.own, 0, out);
  EXPECT_THAT(out, ElementsAre(-2, 0, 0));
  EXPECT_THAT(arrays.weights, ElementsAre(5, 0, 5));
}

TEST(MergeTest, MeasuresTheTrainedWeightsAndChangesNothing) {
  FloatArrays arrays(1003, 900);
  AddUpdate(arrays.own, std::vector<float>(1003, 2));
  const UpdateNorms squares = MeasureUpdate(arrays.own, std::vector<float>(1003, 5));
  EXPECT_EQ(squares.update, 90 * 90);
  EXPECT_EQ(squares.weights, 60 * 60);
  EXPECT_EQ(arrays.weights, std::vector<float>(1003, 2));
}

TEST(MergeTest, TellsValuesThatAreNotFiniteFromLargeOnes) {
  const FloatArrays arrays(1003, 900);
  for (const size_t at : {0, 69, 899, 900, 1002}) {
    std::vector<float> buffer(1003, 1);
    for (const float value : {INFINITY, -INFINITY, NAN}) {
      buffer[at] = value;
      EXPECT_TRUE(std::isnan(MeasureUpdate(arrays.own, buffer).update)) << at;
    }
    buffer[at] = std::numeric_limits<float>::max();
    const double norm = std::sqrt(MeasureUpdate(arrays.own, buffer).update);
    EXPECT_TRUE(std::isfinite(norm)) << at;
    EXPECT_EQ(norm > 1e19, at < 900) << at;
  }
}

}  // namespace
}  // namespace grapevine::script
