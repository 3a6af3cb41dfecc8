#include "worker/script/script_store.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <random>
#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/script/imitated_weights.h"

namespace grapevine::script {
namespace {

// The last elements are statistics.
constexpr size_t kStoreChunk = 1024, kStoreTrained = 3500, kStoreElements = 3603;

struct StoredScript {
  explicit StoredScript(size_t coded)
      : script(buffer, coded), store(buffer, kStoreChunk, kStoreTrained, coded) {
    std::mt19937_64 same(1);
    for (float& weight : script.values) weight = std::normal_distribution(0.0f, 0.05f)(same);
    store.Load(script.values);
    store.WriteWeights();
  }

  void HandOver(const Chunks& chunks) {
    for (const uint32_t chunk : chunks) script.Put(store.grid().RangeOf(chunk));
    store.AddUpdate(
        {.chunks = chunks, .rounded = true, .steps = 1, .goes_on = true, .exchange_steps = 16});
  }
  void HandBack(const Chunks& chunks, std::optional<float> lookahead) {
    store.WriteChanges(chunks, lookahead);
    for (const uint32_t chunk : chunks) script.Add(store.grid().RangeOf(chunk));
  }
  std::vector<float> Sent(const wire::Range& range) const {
    std::vector<float> values(range.elements);
    store.Encode(range, api::Encoding::kFloat32, std::as_writable_bytes(std::span(values)));
    return values;
  }
  void Mix(const wire::Range& range, std::span<const float> own, std::span<const float> peer) {
    const auto arrived = std::as_bytes(peer);
    store.Mix(range, api::Encoding::kFloat32, std::as_bytes(own), {&arrived, 1});
  }
  std::vector<float> FinalWeights() {
    script.PutExactly();
    store.AddUpdate({.chunks = store.AllChunks()});
    std::vector<float> weights(kStoreElements);
    store.Read(weights);
    return weights;
  }

  std::vector<float> buffer = std::vector<float>(kStoreElements);
  ImitatedWeights script;
  ScriptStore store;
};

// The parameter is `coded`.
class ScriptStoreTest : public testing::TestWithParam<size_t> {
 protected:
  float Noise(float size) { return std::normal_distribution(0.0f, size)(random_); }

  std::mt19937_64 random_{2};
  StoredScript first_{GetParam()}, second_{GetParam()};
};
INSTANTIATE_TEST_SUITE_P(, ScriptStoreTest, testing::Values(0, 3 * kStoreChunk));

TEST_P(ScriptStoreTest, AWorkerThatIsAloneKeepsItsExactWeights) {
  std::vector<float> alone = first_.script.values;
  for (int step = 0; step < 50; ++step) {
    for (size_t i = 0; i < kStoreElements; ++i) {
      const float update = Noise(step % 2 == 0 ? 1e-7f : 0.02f);
      alone[i] += update;
      first_.script.values[i] += update;
    }
    first_.HandOver(first_.store.AllChunks());
    first_.HandBack(first_.store.AllChunks(), 0.5f);
  }
  EXPECT_EQ(first_.script.values, alone);
  EXPECT_EQ(first_.FinalWeights(), alone);
}

TEST_P(ScriptStoreTest, KeepsTheSumOfTheModelsWhateverTheOrder) {
  first_.store.pool().SetThreads(3);
  std::vector<double> sums(first_.script.values.begin(), first_.script.values.end());
  for (double& sum : sums) sum *= 2;
  const auto some = [this] { return Chunks{static_cast<uint32_t>(random_() % 4)}; };
  for (int step = 0; step < 400; ++step) {
    const size_t offset = random_() % kStoreElements;
    wire::Range range = first_.store.grid().PieceAt(
        step % 2 == 0 ? offset : offset / kStoreChunk * kStoreChunk, kStoreChunk);
    range.predicted = true;
    const std::array sent{first_.Sent(range), second_.Sent(range)};
    for (StoredScript* each : {&first_, &second_}) {
      for (size_t i = 0; i < kStoreElements; ++i) {
        const float update = 1e-4f + Noise(2e-4f);
        each->script.values[i] += update;
        sums[i] += update;
      }
      each->HandOver(some());
      each->Mix(range, sent[each == &second_], sent[each == &first_]);
      each->HandBack(some(), 0.6f);
    }
  }
  const std::array ends{first_.FinalWeights(), second_.FinalWeights()};
  double error_sq = 0, distance_sq = 0;
  for (size_t i = 0; i < kStoreElements; ++i) {
    error_sq += std::pow(ends[0][i] + ends[1][i] - sums[i], 2);
    distance_sq += std::pow(ends[0][i] - ends[1][i], 2);
  }
  // A single step has 2e-4, and without exchanges the distance would be 6e-3.
  EXPECT_LT(std::sqrt(error_sq / kStoreElements), GetParam() == 0 ? 2e-7 : 2e-5);
  EXPECT_LT(std::sqrt(distance_sq / kStoreElements), 1.5e-3);
}

TEST_P(ScriptStoreTest, ExchangesBeforeTheFirstUpdateAndAfterTheLastOneCount) {
  const wire::Range chunk = first_.store.grid().RangeOf(1);
  const auto add = [&](float change) {
    first_.Mix(chunk, std::vector<float>(kStoreChunk), std::vector(kStoreChunk, 2 * change));
  };
  std::vector<float> expected = first_.script.values;
  add(0x1p-6f);
  first_.store.ForgetUpdates();
  first_.FinalWeights();
  add(0x1p-22f);  // less than a code
  for (float& weight : std::span(expected).subspan(chunk.offset, chunk.elements)) {
    weight = weight + 0x1p-6f + 0x1p-22f;
  }
  first_.store.WriteWeights();
  for (size_t i = 0; i < kStoreElements; ++i) ASSERT_NEAR(first_.buffer[i], expected[i], 3e-8) << i;
}

TEST_P(ScriptStoreTest, PredictsOnlyTrainedWeightsAndOnlyForExchangesThatAsk) {
  constexpr float kUpdate = 0x1p-8f;
  const auto ahead = [this](size_t at, bool predicted) {
    const float sent = first_.Sent({.offset = at, .elements = 1, .predicted = predicted})[0];
    return (sent - first_.script.values[at]) / kUpdate;
  };
  const auto train = [&](bool asks) {
    for (int step = 0; step < 40; ++step) {
      ahead(0, asks);
      for (float& weight : first_.script.values) weight += kUpdate;
      first_.HandOver(first_.store.AllChunks());
    }
  };
  train(/*asks=*/true);
  EXPECT_NEAR(ahead(7, true), 4, 0.05);
  EXPECT_NEAR(ahead(kStoreTrained - 1, true), 4, 0.05);
  EXPECT_EQ(ahead(kStoreTrained, true), 0);
  EXPECT_NEAR(ahead(7, false), 0, 0.01);
  train(/*asks=*/false);
  EXPECT_NEAR(ahead(7, true), 0, 0.01);
}

TEST_P(ScriptStoreTest, MeasuresAPartAndGivesBackTheLastGoodWeights) {
  first_.HandOver(first_.store.AllChunks());
  const std::vector<float> good = first_.script.values;
  for (float& weight : first_.script.values) weight += 0.5f;
  first_.script.Put({0, kStoreElements});
  EXPECT_NEAR(first_.store.MeasureUpdate({.chunks = {1}, .rounded = true}).update, 16, 1e-3);
  first_.store.WriteWeights();
  first_.script.Take();
  for (size_t i = 0; i < kStoreElements; ++i) {
    ASSERT_NEAR(first_.script.values[i], good[i], GetParam() == 0 ? 0 : 0.25 * 0x1p-14);
  }
}

}  // namespace
}  // namespace grapevine::script
