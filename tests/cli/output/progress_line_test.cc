#include "cli/output/progress_line.h"

#include "gtest/gtest.h"

namespace grapevine::output {
namespace {

TEST(FormatProgress, ShowsAllValues) {
  EXPECT_EQ(FormatProgress({.fraction = 0.25,
                            .epochs = 1.5,
                            .total_epochs = 6,
                            .ready_workers = 3,
                            .desired_workers = 4,
                            .samples_per_second = 1234,
                            .remaining_seconds = 7275}),
            " 25.0%  epoch 1.50/6  workers 3/4  1234 samples/s  2:01:15 left");
}

TEST(FormatProgress, LeavesOutUnknownValues) {
  EXPECT_EQ(FormatProgress({}), "  0.0%  epoch 0  workers 0/0  0 samples/s  --:-- left");
}

}  // namespace
}  // namespace grapevine::output
