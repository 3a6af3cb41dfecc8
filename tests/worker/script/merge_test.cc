#include "worker/script/merge.h"

#include <cmath>
#include <limits>
#include <numeric>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

constexpr size_t kMergedElements = 1003;

std::vector<float> WeightsIn(const store::HostStore& store) {
  std::vector<float> weights(store.elements());
  store.Read(weights);
  return weights;
}

void AddToAll(std::vector<float>& values, float addend) {
  for (float& value : values) value += addend;
}

TEST(MergeTest, CountsEachChangeOnceWheneverAPeerMakesIt) {
  for (const int threads : {1, 3}) {
    store::HostStore store(kMergedElements, 10);
    store.SetThreads(threads);
    const auto peer_adds = [&store](float change) {
      std::vector<float> weights = WeightsIn(store);
      AddToAll(weights, change);
      store.Load(weights);
    };
    std::vector<float> expected(kMergedElements), script(kMergedElements);
    std::iota(expected.begin(), expected.end(), 0.0f);
    store.Load(expected);
    WriteWeights(store, script);
    for (int round = 0; round < 3; ++round) {
      AddToAll(script, 1);
      peer_adds(2);
      std::vector<float> buffer = script;
      AddUpdate(store, buffer);
      peer_adds(4);
      WriteChanges(store, buffer, 0, kMergedElements);
      EXPECT_EQ(buffer, std::vector<float>(kMergedElements, 6));
      AddToAll(script, 6);
      AddToAll(expected, 7);
      EXPECT_EQ(WeightsIn(store), expected);
      EXPECT_EQ(script, expected);
    }
  }
}

TEST(MergeTest, WritesTheChangesOfAPartOnceForChunksOfAnyLength) {
  for (const size_t length : {1, 255, 256, 257, 264, 265, 1003}) {
    store::HostStore store(3 * length, length);
    std::vector<float> weights(store.elements()), buffer(store.elements(), -1), expected = buffer;
    std::iota(weights.begin(), weights.end(), 0.0f);
    store.Load(weights);
    for (const bool is_first : {true, false}) {
      WriteChangesOf({1}, store, buffer);
      for (size_t i = length; i < 2 * length; ++i) expected[i] = is_first ? weights[i] : 0;
      EXPECT_EQ(buffer, expected) << length;
    }
    EXPECT_EQ(WeightsIn(store), weights) << length;
  }
}

TEST(MergeTest, TheLookaheadReachesOnlyTrainedWeightsOfTheScriptAndNeverTheStore) {
  store::HostStore store(5, 2);
  std::vector<float> script(5);
  WriteWeights(store, script);
  const auto step = [&](float update, float lookahead) {
    AddToAll(script, update);
    std::vector<float> buffer = script;
    AddUpdate(store, buffer);
    WriteChanges(store, buffer, lookahead, 3);
    for (size_t i = 0; i < buffer.size(); ++i) script[i] += buffer[i];
  };
  step(4, 0.5f);
  EXPECT_EQ(script, (std::vector<float>{6, 6, 6, 4, 4}));
  step(2, 0.5f);
  EXPECT_EQ(script, (std::vector<float>{7, 7, 7, 6, 6}));
  step(0, 0);
  EXPECT_EQ(script, std::vector<float>(5, 6));
  EXPECT_EQ(WeightsIn(store), script);
}

TEST(MergeTest, MeasuresTheTrainedWeightsAndChangesNothing) {
  store::HostStore store(kMergedElements, 70);
  store.SetThreads(3);
  store.Load(std::vector<float>(kMergedElements, 2));
  std::vector<float> buffer(kMergedElements);
  WriteWeights(store, buffer);
  AddToAll(buffer, 3);
  const UpdateNorms norms = MeasureUpdate(store, buffer, 900);
  EXPECT_EQ(norms.update, 90);
  EXPECT_EQ(norms.weights, 60);
  EXPECT_EQ(WeightsIn(store), std::vector<float>(kMergedElements, 2));
}

TEST(MergeTest, TellsValuesThatAreNotFiniteFromLargeOnes) {
  store::HostStore store(kMergedElements, 70);
  for (const size_t at : {0, 69, 899, 900, 1002}) {
    std::vector<float> buffer(kMergedElements, 1);
    for (const float value : {INFINITY, -INFINITY, NAN}) {
      buffer[at] = value;
      EXPECT_TRUE(std::isnan(MeasureUpdate(store, buffer, 900).update)) << at;
    }
    buffer[at] = std::numeric_limits<float>::max();
    const double norm = MeasureUpdate(store, buffer, 900).update;
    EXPECT_TRUE(std::isfinite(norm)) << at;
    EXPECT_EQ(norm > 1e19, at < 900) << at;
  }
}

}  // namespace
}  // namespace grapevine::script
