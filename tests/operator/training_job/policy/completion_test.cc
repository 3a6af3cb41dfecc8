#include "operator/training_job/policy/completion.h"

#include "gtest/gtest.h"
#include "operator/training_job/policy/failure_policy.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

// Member 3 was asked to finalize and does not answer: `next` is asked, once the limit is over.
void ExpectAskedNext(const std::vector<MemberId>& members, MemberId next) {
  Observed observed = Training(members);
  observed.coordinator.ending.finish_since = observed.now;
  observed.coordinator.ending.finalize = coordinator::Pending{.member = 3, .since = observed.now};
  coordinator::Directives directives;
  observed.now += kEvaluationLimit - 1ms;
  WindUp(observed, directives);
  EXPECT_FALSE(directives.finalize);
  observed.now += 1ms;
  WindUp(observed, directives);
  ASSERT_TRUE(directives.finalize);
  EXPECT_EQ(directives.finalize->member, next);
}

TEST(Completion, AFinalizeThatIsNotAnsweredIsAskedOfTheNext) { ExpectAskedNext({3, 5}, 5); }

TEST(Completion, AFinalizeThatIsNotAnsweredIsAskedAgainOfTheOnlyOne) { ExpectAskedNext({3}, 3); }

Observed FailedPods(int count, const std::string& cause, bool at_once = true) {
  Observed observed;
  observed.wall = *api::ParseWallTime("2026-05-01T12:10:00Z");
  for (int i = 0; i < count; ++i) {
    observed.pods.push_back({.name = "job-0-" + std::to_string(i),
                             .incarnation = i,
                             .state = WorkerPod::State::kFailed,
                             .created = "2026-05-01T12:00:00Z",
                             .finished = at_once ? "2026-05-01T12:00:05Z" : "2026-05-01T12:09:00Z",
                             .cause = cause});
  }
  return observed;
}

TEST(Completion, PodsThatAllFailAtOnceForOneCauseNeedNoTenRestarts) {
  const auto ending = [](const Observed& observed) {
    return JudgeEnding(observed, JudgeFailures(observed));
  };
  const auto alike = ending(FailedPods(4, "exit code 1: no data"));
  ASSERT_TRUE(alike);
  EXPECT_EQ(alike->reason, "WorkersFailAlike");
  EXPECT_EQ(alike->message,
            "4 pods failed right after starting, all with the same error; last failure: job-0-3, "
            "exit code 1: no data");
  EXPECT_FALSE(ending(FailedPods(3, "exit code 1: no data")));
  EXPECT_FALSE(ending(FailedPods(4, "")));
  EXPECT_FALSE(ending(FailedPods(4, "exit code 1")));
  Observed others_train = FailedPods(4, "exit code 1: no data");
  others_train.pods.push_back({.name = "job-1-0",
                               .slot = 1,
                               .state = WorkerPod::State::kRunning,
                               .ready = true,
                               .created = "2026-05-01T12:00:00Z"});
  EXPECT_FALSE(ending(others_train));
  Observed late = FailedPods(4, "exit code 1: no data", false);
  EXPECT_FALSE(ending(late));
  late.job.spec.scripted = true;
  EXPECT_FALSE(ending(late));
  for (WorkerPod& pod : late.pods) pod.finished = "2026-05-01T12:04:00Z";  // after its imports
  EXPECT_TRUE(ending(late));
  Observed numbers = FailedPods(4, "exit code 1: at learning rate 3996");
  numbers.pods[1].cause = "exit code 1: at learning rate 2997";
  EXPECT_TRUE(ending(numbers));
  Observed two = FailedPods(5, "exit code 1: a");
  two.pods[2].cause = "exit code 1: b";
  EXPECT_FALSE(ending(two));
  const auto many = ending(FailedPods(11, "exit code 1: no data", false));
  ASSERT_TRUE(many);
  EXPECT_EQ(many->message,
            "11 pods failed, maxRestarts is 10; last failure: job-0-10, exit code 1: no data");
}

}  // namespace
}  // namespace grapevine::training_job
