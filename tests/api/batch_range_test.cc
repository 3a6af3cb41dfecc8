#include "api/batch_range.h"

#include <random>

#include "gtest/gtest.h"

namespace grapevine::api {
namespace {

TEST(BatchingTest, LeavesOutALastBatchOfOneSample) {
  EXPECT_EQ((Batching{65, 32}.batches()), 2);
  EXPECT_EQ((Batching{65, 32}.SamplesBefore(2)), 64);
  EXPECT_EQ((Batching{66, 32}.SamplesBefore(3)), 66);
  EXPECT_EQ((Batching{1, 32}.SamplesBefore(1)), 1);
}

TEST(BatchingTest, HasTheStepsOfADistributedSampler) {
  std::mt19937 random(1);
  for (int i = 0; i < 2000; ++i) {
    const auto upto = [&](int64_t most) { return 1 + static_cast<int64_t>(random()) % most; };
    const Batching batching{upto(500), upto(20), 1 + upto(8)};
    const int64_t of_rank = (batching.samples - 1) / batching.step_batches + 1;
    const int64_t steps = (of_rank - 1) / batching.batch_size + 1;
    ASSERT_EQ(batching.batches(), steps * batching.step_batches);
    ASSERT_EQ(batching.SamplesBefore(batching.batches()), batching.samples);
    const int64_t last = of_rank - (steps - 1) * batching.batch_size;
    for (int64_t batch = 0; batch < batching.batches(); ++batch) {
      const int64_t size = batching.SamplesBefore(batch + 1) - batching.SamplesBefore(batch);
      if (batch / batching.step_batches < steps - 1) {
        ASSERT_EQ(size, batching.batch_size);
      } else {
        ASSERT_TRUE(size == last || size == last - 1) << size << " instead of " << last;
      }
    }
  }
}

}  // namespace
}  // namespace grapevine::api
