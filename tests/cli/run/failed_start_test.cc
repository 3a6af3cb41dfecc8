#include "cli/run/failed_start.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::cli {
namespace {

using training_job::WorkerPod;

WorkerPod FailedIn(int slot, const std::string& group = "") {
  return {.group = group, .slot = slot, .state = WorkerPod::State::kFailed};
}

WorkerPod RunningIn(int slot) { return {.slot = slot, .state = WorkerPod::State::kRunning}; }

TEST(FailedStart, OneFailureOfEachWorkerIsNotEnough) {
  EXPECT_FALSE(FailedStart({}, 0));
  EXPECT_FALSE(FailedStart({FailedIn(0)}, 1));
  EXPECT_FALSE(FailedStart({FailedIn(0), RunningIn(0), FailedIn(1)}, 2));
  EXPECT_FALSE(FailedStart({FailedIn(0), FailedIn(0, "spot")}, 2));
}

TEST(FailedStart, ASecondFailureOfOneWorkerEndsTheRun) {
  WorkerPod second = FailedIn(0);
  second.name = "train-0-1";
  second.version = 1;  // it has ended in the same second as the others
  second.cause = "exit code 1";
  EXPECT_THAT(FailedStart({FailedIn(0), second, FailedIn(1), RunningIn(1)}, 2).value().message,
              testing::EndsWith("last failure: train-0-1, exit code 1"));
}

TEST(FailedStart, WaitsForWorkersThatHaveNotFailed) {
  EXPECT_FALSE(FailedStart({FailedIn(0), FailedIn(0), RunningIn(1)}, 2));
  EXPECT_FALSE(FailedStart({FailedIn(0), FailedIn(0)}, 2));
}

TEST(FailedStart, ADisruptionIsNoFailure) {
  WorkerPod disrupted = FailedIn(0);
  disrupted.disrupted = true;
  EXPECT_FALSE(FailedStart({disrupted, FailedIn(0)}, 1));
}

}  // namespace
}  // namespace grapevine::cli
