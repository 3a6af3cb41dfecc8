#include "worker/builtin/dataset/prefetch.h"

#include <gtest/gtest.h>

#include <atomic>
#include <semaphore>
#include <thread>
#include <tuple>

#include "worker/builtin/dataset/image_table.h"
#include "worker/builtin/dataset/synthetic.h"
#include "worker/train/permutation.h"

namespace grapevine::dataset {
namespace {

const SyntheticDataset& Ten() {
  static const SyntheticDataset kDataset(
      {.shape = {1, 2, 2}, .classes = 3, .train_samples = 10, .test_samples = 3});
  return kDataset;
}

// Draws batches of 4 of 10 samples, epoch after epoch, `count` of them.
std::function<std::optional<train::Draw>()> Count(int64_t count) {
  return [next = int64_t{0}, count]() mutable -> std::optional<train::Draw> {
    if (next == count) return std::nullopt;
    const int64_t n = next++;
    return train::Draw{.epoch = n / 3, .batch = n % 3, .lease = 1, .position = n};
  };
}

class PrefetchThreadsTest : public testing::TestWithParam<int> {};
INSTANTIATE_TEST_SUITE_P(Threads, PrefetchThreadsTest, testing::Values(1, 3));

TEST_P(PrefetchThreadsTest, PreparesTheBatchesOfThePermutationInOrder) {
  Prefetch prefetch({.batch_size = 4, .seed = 5, .threads = GetParam()}, Ten(), Count(12));
  prefetch.Start();
  std::vector<float> image(4);
  for (int64_t n = 0; n < 12; ++n) {
    const PreparedBatch* batch = prefetch.Next();
    ASSERT_NE(batch, nullptr);
    EXPECT_EQ(batch->draw.position, n);
    ASSERT_EQ(batch->samples, n % 3 == 2 ? 2 : 4);
    const auto order = train::Permutation(5, n / 3, 10);
    for (int64_t i = 0; i < batch->samples; ++i) {
      EXPECT_EQ(batch->labels[i], Ten().Get(Split::kTrain, order[4 * (n % 3) + i], image));
      EXPECT_TRUE(std::equal(image.begin(), image.end(), batch->images.begin() + 4 * i));
    }
    prefetch.Release();
  }
}

TEST(Prefetch, NamesThePlacesOfSamplesInATable) {
  const std::vector<uint8_t> labels = {0, 1, 2, 0, 1, 2, 0, 1, 2, 0};
  const ImageTable table(
      {.shape = {1, 2, 2}, .classes = 3, .mean = {0}, .deviation = {1}, .max_shift = 1},
      InOrder(InMemory(std::vector<uint8_t>(10 * 4)), 0, 4, labels), {});
  Prefetch prefetch({.batch_size = 4, .seed = 5, .placements = true}, table, Count(6));
  prefetch.Start();
  for (int64_t n = 0; n < 6; ++n) {
    const PreparedBatch* batch = prefetch.Next();
    ASSERT_EQ(batch->samples, n % 3 == 2 ? 2 : 4);
    EXPECT_TRUE(batch->images.empty());
    const auto order = train::Permutation(5, n / 3, 10);
    for (int64_t i = 0; i < batch->samples; ++i) {
      const int32_t index = order[4 * (n % 3) + i];
      const Placement want = table.Place(5, n / 3, index), got = batch->placements[i];
      EXPECT_EQ(batch->labels[i], labels[index]);
      EXPECT_EQ(got.index, index);
      EXPECT_EQ(std::tuple(got.down, got.right, got.mirror),
                std::tuple(want.down, want.right, want.mirror));
    }
    prefetch.Release();
  }
}

TEST(Prefetch, EpochsMayAlternate) {
  Prefetch prefetch({.batch_size = 4, .seed = 5}, Ten(),
                    [n = int64_t{0}]() mutable -> std::optional<train::Draw> {
                      return train::Draw{.epoch = 100 - n++ % 3, .batch = 0};
                    });
  prefetch.Start();
  std::vector<float> image(4);
  for (int64_t n = 0; n < 9; ++n) {
    const PreparedBatch* batch = prefetch.Next();
    const auto order = train::Permutation(5, 100 - n % 3, 10);
    EXPECT_EQ(batch->labels[0], Ten().Get(Split::kTrain, order[0], image));
    prefetch.Release();
  }
}

TEST(Prefetch, IsNoFurtherAheadThanItsDepth) {
  std::atomic<int> drawn = 0;
  std::counting_semaphore<> asked{0};
  Prefetch prefetch({.batch_size = 4, .depth = 2}, Ten(), [&]() -> std::optional<train::Draw> {
    ++drawn;
    asked.release();
    return train::Draw{};
  });
  prefetch.Start();
  asked.acquire();
  asked.acquire();
  ASSERT_NE(prefetch.Next(), nullptr);
  EXPECT_EQ(drawn, 2);
  prefetch.Release();
  asked.acquire();
  EXPECT_LE(drawn, 3);
}

TEST(Prefetch, InterruptEndsOneNext) {
  std::counting_semaphore<> gate{0};
  Prefetch prefetch({.batch_size = 4}, Ten(), [&]() -> std::optional<train::Draw> {
    gate.acquire();
    return train::Draw{};
  });
  prefetch.Start();
  std::thread interrupter([&] { prefetch.Interrupt(); });
  EXPECT_EQ(prefetch.Next(), nullptr);
  interrupter.join();
  gate.release(5);
  EXPECT_NE(prefetch.Next(), nullptr);
}

TEST(Prefetch, ABatchNotReleasedIsGivenAgain) {
  Prefetch prefetch({.batch_size = 4}, Ten(), Count(3));
  prefetch.Start();
  const PreparedBatch* batch = prefetch.Next();
  EXPECT_EQ(prefetch.Next(), batch);
}

TEST(Prefetch, StopsWithBatchesUnused) {
  for (int i = 0; i < 20; ++i) {
    Prefetch prefetch({.batch_size = 4}, Ten(), Count(1000));
    prefetch.Start();
    if (i % 2 == 0) prefetch.Next();
    prefetch.Stop();
    prefetch.Stop();
  }
}

}  // namespace
}  // namespace grapevine::dataset
