#include "cli/console/stop_notice.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::console {
namespace {

TEST(StopNotice, SaysNowAndThenWhatASlowStopWaitsFor) {
  coordinator::JobStats stats{.stage = coordinator::Stage::kFinishing,
                              .members = {{.id = 1, .pod = "a"},
                                          {.id = 2, .pod = "b", .alive = true},
                                          {.id = 3, .pod = "c", .alive = true}},
                              .chief = 2};
  StopNotice notice;
  Time now{100s};
  const auto after = [&](Duration time) {
    return notice.Tick(stats, now += time).value_or(output::Message()).text;
  };
  EXPECT_EQ(after(0s), "");
  EXPECT_EQ(after(4s), "");
  EXPECT_EQ(after(1s),
            "still stopping: waiting for 2 workers to finish the current step and the final "
            "average; a second Ctrl-C ends the run at once, without a final checkpoint");
  EXPECT_EQ(after(59s), "");
  stats.stage = coordinator::Stage::kFinalizing;
  EXPECT_THAT(after(1s), testing::HasSubstr("waiting for worker b to finish its step, evaluate"));
  stats.result.emplace();
  stats.final_checkpoint = "file";
  EXPECT_THAT(after(60s), testing::EndsWith("to exit; a second Ctrl-C ends the run at once"));
}

}  // namespace
}  // namespace grapevine::console
