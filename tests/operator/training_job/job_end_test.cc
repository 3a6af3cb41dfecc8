// The last steps of a job, in an order that survives the operator's death between any two.

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/coordinator/job_ending.h"
#include "operator/training_job/decide.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

Observed Completed() {
  Observed observed = JobOf(1);
  observed.pods = {{.name = "job-0-0", .uid = "p", .state = WorkerPod::State::kRunning}};
  observed.coordinator.samples_used_up = true;
  observed.coordinator.ending.finish_since = observed.now;
  observed.coordinator.ending.final_result =
      coordinator::EndState::Final{.loss = 0.1, .accuracy = 0.9};
  return observed;
}

// Whoever took over in between would find pods that have ended and a job that has not.
TEST(JobEnd, NobodyIsToldToStopBeforeTheEndIsWritten) {
  Observed observed = Completed();
  const Decision end = Decide(observed);
  EXPECT_TRUE(api::IsTrue(end.status.conditions, api::kSucceeded));
  EXPECT_FALSE(end.directives.stop);
  EXPECT_THAT(end.remove, IsEmpty());
  EXPECT_TRUE(end.requeue_after);

  observed.job.status = end.status;
  EXPECT_TRUE(Decide(observed).directives.stop);
}

TEST(JobEnd, APodThatRunsMayEndByItself) {
  Observed observed = Completed();
  observed.job.status = Decide(observed).status;
  observed.coordinator.stopped = true;  // its stream has ended since
  EXPECT_THAT(Decide(observed).remove, IsEmpty());
  observed.wall += std::chrono::seconds(10);
  EXPECT_THAT(Decide(observed).remove, SizeIs(1));
}

TEST(JobEnd, PodsThatHaveEndedAreNoLongerActiveNorMembers) {
  Observed observed = Completed();
  observed.job.status = Decide(observed).status;
  observed.job.status.workers.members = 1;
  EXPECT_EQ(Decide(observed).status.workers.members, 1);
  observed.pods[0].state = WorkerPod::State::kSucceeded;
  const api::WorkersStatus workers = Decide(observed).status.workers;
  EXPECT_EQ(workers.active, 0);
  EXPECT_EQ(workers.members, 0);
  EXPECT_EQ(workers.desired, 1);
}

TEST(JobEnd, APodThatHasNotStartedGoesAtOnce) {
  Observed observed = Completed();
  observed.pods[0].state = WorkerPod::State::kPending;
  observed.job.status = Decide(observed).status;
  EXPECT_THAT(Decide(observed).remove, SizeIs(1));
}

// How long the end of a job takes whose models never agree, while one member receives so many bytes
// in each second, for so many seconds.
int SecondsToEnd(int64_t parameters, int64_t bytes_per_second, int seconds_of_flow) {
  JobRig rig(2, 1);
  for (auto& worker : rig.workers) {
    worker->settles = false;
    worker->parameters = parameters;
    worker->bytes_received = int64_t{1} << 50;  // while it trained
  }
  EXPECT_TRUE(
      rig.RunUntil(10s, [&] { return rig.Stats().stage == coordinator::Stage::kFinishing; }));
  int seconds = 0;
  for (; seconds < 2000 && !rig.workers[0]->idle; ++seconds) {
    rig.Run(1s);
    if (seconds < seconds_of_flow) rig.workers[1]->bytes_received += bytes_per_second;
  }
  return seconds;
}

TEST(FinishLimit, FollowsTheModelsBytesAndTheSpeed) {
  constexpr int kModels = coordinator::Ending::kMostModels;
  EXPECT_NEAR(SecondsToEnd(125'000'000, 125'000'000, 2000), 30 + kModels * 4, 2);
  EXPECT_NEAR(SecondsToEnd(250'000'000, 125'000'000, 2000), 30 + kModels * 8, 2);
  EXPECT_NEAR(SecondsToEnd(125'000'000, 250'000'000, 2000), 30 + kModels * 2, 2);
  EXPECT_NEAR(SecondsToEnd(1'000'000, 20'000, 200), 30 + 200, 7) << "a slow link";
  EXPECT_NEAR(SecondsToEnd(5000, 125'000'000, 2000), 30, 2);
}

TEST(FinishLimit, DoesNotGrowWhileNoWeightsMove) {
  EXPECT_NEAR(SecondsToEnd(125'000'000, 125'000'000, 50), 30 + 50, 2);
  EXPECT_NEAR(SecondsToEnd(125'000'000, 1000, 2000), 30, 2) << "only offers get through";
}

}  // namespace
}  // namespace grapevine::training_job
