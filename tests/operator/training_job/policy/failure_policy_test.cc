#include "operator/training_job/policy/failure_policy.h"

#include "api/labels.h"
#include "api/leave_reason.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "operator/training_job/policy/completion.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST(FailurePolicy, CountsOnlyPodsThatEndedByThemselves) {
  Observed observed = JobOf(1);
  observed.job.spec.failure_policy.max_restarts = 1;
  observed.pods = {Pod(0, 0, WorkerPod::State::kFailed), Pod(1, 0, WorkerPod::State::kFailed),
                   Pod(2, 0, WorkerPod::State::kTerminating)};
  observed.pods[1].disrupted = true;
  observed.disrupted = 1;
  const Failures failures = JudgeFailures(observed);
  EXPECT_EQ(failures.restarts, 1);
  EXPECT_EQ(failures.disrupted, 1);
  EXPECT_FALSE(failures.too_many);
  observed.pods.push_back(Pod(0, 1, WorkerPod::State::kFailed));
  EXPECT_TRUE(JudgeFailures(observed).too_many);
}

TEST(FailurePolicy, PodsOfAGroupThatMayFailDoNotCount) {
  Observed observed = JobOf(1);
  observed.job.spec.worker_groups = {{.name = "lab", .may_fail = true}};
  observed.pods = {Pod(0, 0, WorkerPod::State::kFailed), Pod(0, 0, WorkerPod::State::kFailed)};
  observed.pods[1].group = "lab";
  EXPECT_EQ(JudgeFailures(observed).restarts, 1);
}

// Both of its workers have failed, and the first one twice.
Observed JobWhoseStartFailed() {
  Observed observed = JobOf(2);
  observed.job.spec.scripted = true;
  observed.job.metadata.annotations[api::kEndIfStartFailsAnnotation] = "true";
  observed.pods = {Pod(0, 0, WorkerPod::State::kFailed), Pod(0, 1, WorkerPod::State::kFailed),
                   Pod(1, 0, WorkerPod::State::kFailed)};
  observed.pods[1].version = 10;  // it has ended in the same second as the others
  observed.pods[1].cause = "exit code 1";
  return observed;
}

TEST(FailurePolicy, AFailedStartEndsTheJobWithoutWaitingForOtherReplacements) {
  Observed observed = JobWhoseStartFailed();
  observed.pods.push_back(Pod(1, 1, WorkerPod::State::kRunning));
  const Ending ending = JudgeEnding(observed, JudgeFailures(observed)).value();
  EXPECT_EQ(ending.reason, "WorkersFailAlike");
  EXPECT_EQ(ending.message, "all scripts failed before any worker was ready; last failure: " +
                                observed.pods[1].name + ", exit code 1");
  observed.job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
  EXPECT_EQ(JudgeEnding(observed, JudgeFailures(observed)).value().reason, "Stopped");
}

TEST(FailurePolicy, AFailedStartNeedsEachOfItsConditions) {
  const auto after = [](const auto& change) {
    Observed observed = JobWhoseStartFailed();
    change(observed);
    return JudgeFailures(observed).failed_start;
  };
  EXPECT_EQ(after([](Observed& o) { o.job.metadata.annotations.clear(); }), "");
  EXPECT_EQ(after([](Observed& o) { o.coordinator.training_since = o.now; }), "");
  EXPECT_EQ(after([](Observed& o) { o.pods.clear(); }), "");
  EXPECT_EQ(after([](Observed& o) { o.pods.pop_back(); }), "");
  EXPECT_EQ(after([](Observed& o) { o.pods[1].state = WorkerPod::State::kRunning; }), "");
  EXPECT_EQ(after([](Observed& o) { o.pods[2].state = WorkerPod::State::kRunning; }), "");
  EXPECT_EQ(after([](Observed& o) { o.pods[1].group = "spot"; }), "");
  EXPECT_EQ(after([](Observed& o) { o.pods[1].disrupted = true; }), "");
  const auto behind_a_wrapper = [](Observed& o) {
    o.pods[1].state = WorkerPod::State::kSucceeded;
    o.coordinator.had_registrants = true;
    MarkScriptEnds(o);
    EXPECT_EQ(o.pods[1].state, WorkerPod::State::kFailed);
  };
  EXPECT_EQ(after(behind_a_wrapper), "");
}

TEST(FailurePolicy, TheScriptWithTheResultOfAStoppedJobMayExitWithAnyStatus) {
  const auto has_result = [](const auto& change) {
    Observed observed = JobOf(1);
    observed.job.spec.scripted = true;
    observed.job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
    observed.pods = {Pod(0, 0, WorkerPod::State::kFailed)};
    const WorkerPod& pod = observed.pods[0];
    coordinator::EndState& ending = observed.coordinator.ending;
    ending.final_result = {.pod = pod.name};
    ending.scripts[pod.name] = {.pod_uid = pod.uid, .leave_reason = api::kScriptEnded};
    change(observed);
    MarkScriptEnds(observed);
    return FinalResult(observed).has_value();
  };
  EXPECT_TRUE(has_result([](Observed&) {}));
  EXPECT_FALSE(has_result([](Observed& o) { o.job.metadata.annotations.clear(); }));
  EXPECT_FALSE(has_result([](Observed& o) { o.coordinator.samples_used_up = true; }));
  for (const char* reason : {api::kScriptFailed, api::kScriptKilled}) {
    EXPECT_FALSE(has_result(
        [&](Observed& o) { o.coordinator.ending.scripts[o.pods[0].name].leave_reason = reason; }));
  }
}

TEST(FailurePolicy, NeverForgetsAndNeverCountsTheEndOfAJob) {
  Observed observed = JobOf(1);
  observed.job.status.workers.restarts = 4;
  EXPECT_EQ(JudgeFailures(observed).restarts, 4);
  observed.coordinator.ending.finish_since = observed.now;
  for (int i = 0; i < 20; ++i) observed.pods.push_back(Pod(i, 0, WorkerPod::State::kSucceeded));
  EXPECT_EQ(JudgeFailures(observed).restarts, 4);
}

TEST(FailurePolicy, NamesTheLaterOfTwoPodsThatFailedInOneSecond) {
  Observed observed = JobOf(2);
  observed.pods = {Pod(0, 0, WorkerPod::State::kFailed), Pod(1, 0, WorkerPod::State::kFailed)};
  for (WorkerPod& pod : observed.pods) pod.cause = "exit code 1";
  observed.pods[0].version = 10;
  observed.pods[1].version = 9;
  EXPECT_EQ(JudgeFailures(observed).last, "job-0-0, exit code 1");
}

// Its pods, each made when the one before had ended.
void AddLives(Observed& observed, int slot, const std::vector<int>& seconds) {
  int total = 0;
  for (const int each : seconds) total += each;
  api::WallTime at = observed.wall - std::chrono::seconds(total);
  for (size_t i = 0; i < seconds.size(); ++i) {
    WorkerPod& pod =
        observed.pods.emplace_back(Pod(slot, static_cast<int>(i), WorkerPod::State::kFailed));
    pod.created = api::FormatWallTime(at);
    at += std::chrono::seconds(seconds[i]);
    pod.finished = api::FormatWallTime(at);
  }
}

TEST(FailurePolicy, ASlotWhosePodsFailOneAfterAnotherWaitsLongerEachTime) {
  struct Case {
    std::vector<int> lives;  // s
    int64_t after;           // s, that the last one ended
    Duration wait;
  };
  const std::vector<Case> cases = {{{}, 0, 0s},
                                   {{1}, 0, 0s},
                                   {{1, 1}, 0, 1s},
                                   {{1, 1, 59}, 0, 2s},
                                   {{1, 1, 1, 1}, 0, 4s},
                                   {{1, 1, 1, 1}, 3, 1s},
                                   {{1, 1, 1, 1}, 4, 0s},
                                   {{1, 1, 1, 1}, -3600, 4s},
                                   {{1, 1, 1, 1, 1, 1, 1}, 0, 30s},
                                   {std::vector<int>(500, 1), 0, 30s},
                                   {{1, 1, 1, 60}, 0, 0s},
                                   {{1, 1, 1, 60, 1, 1}, 0, 1s}};
  for (const Case& each : cases) {
    Observed observed = JobOf(1);
    AddLives(observed, 7, each.lives);
    observed.wall += std::chrono::seconds(each.after);
    const auto waits = JudgeFailures(observed).waits;
    const auto found = waits.find({"", 7});
    EXPECT_EQ(found == waits.end() ? 0s : found->second, each.wait)
        << each.lives.size() << " lives, " << each.after << " s ago";
  }
}

TEST(FailurePolicy, ASlotThatWaitsHoldsUpNoOtherAndIsNotPassedOver) {
  Observed observed = JobOf(3);
  observed.job.spec.failure_policy.max_restarts = 100;
  AddLives(observed, 0, {1, 1, 1});
  AddLives(observed, 1, {1});
  observed.pods.push_back(Pod(2, 0));
  const Decision decision = Decide(observed);
  ASSERT_EQ(decision.create.size(), 1u);
  EXPECT_EQ(decision.create[0].slot, 1);
  ASSERT_TRUE(decision.requeue_after);
  EXPECT_LE(*decision.requeue_after, 2s);
  observed.wall += std::chrono::seconds(2);
  EXPECT_EQ(Decide(observed).create.size(), 2u);
}

TEST(FailurePolicy, APodThatDoesNotSayWhenItEndedLivedShortAndItsSlotWaits) {
  Observed observed = JobOf(1);
  for (int i = 0; i < 4; ++i) {
    observed.pods.push_back(Pod(0, i, WorkerPod::State::kFailed));
    observed.pods.back().disrupted = true;
    observed.pods.back().created = api::FormatWallTime(observed.wall);
  }
  EXPECT_EQ(JudgeFailures(observed).waits.at({"", 0}), 4s);
  observed.wall += std::chrono::seconds(4);
  EXPECT_THAT(JudgeFailures(observed).waits, IsEmpty());
}

WorkerPod Refused(const Observed& observed, int incarnation) {
  WorkerPod pod = Pod(0, incarnation, WorkerPod::State::kFailed);
  pod.disrupted = true;
  pod.problem.reason = "OutOfcpu";
  pod.created = api::FormatWallTime(observed.wall);
  return pod;
}

TEST(FailurePolicy, OnlyTheLastRefusedPodsOfASlotAreKeptAndItsWaitGrowsAllTheSame) {
  Observed observed = JobOf(1);
  std::vector<Duration> waits;
  for (int i = 0; i < 9; ++i) {
    observed.pods.push_back(Refused(observed, i));
    const auto found = JudgeFailures(observed).waits;
    waits.push_back(found.empty() ? 0s : found.at({"", 0}));
    for (const PodToDelete& pod : Decide(observed).remove) {
      EXPECT_TRUE(pod.no_event);
      std::erase_if(observed.pods, [&](const WorkerPod& each) { return each.uid == pod.uid; });
    }
    EXPECT_EQ(observed.pods.size(), std::min<size_t>(i + 1, kMostRefused));
    EXPECT_EQ(observed.pods.back().incarnation, i);
  }
  EXPECT_THAT(waits, ElementsAre(0s, 1s, 2s, 4s, 8s, 16s, 30s, 30s, 30s));
  // A pod that has worked since begins the count anew.
  observed.pods.push_back(Pod(0, 9, WorkerPod::State::kFailed));
  observed.pods.back().created = api::FormatWallTime(observed.wall - std::chrono::hours(1));
  observed.pods.back().finished = api::FormatWallTime(observed.wall);
  for (int i = 10; i < 13; ++i) observed.pods.push_back(Refused(observed, i));
  EXPECT_EQ(JudgeFailures(observed).waits.at({"", 0}), 2s);
}

TEST(FailurePolicy, PodsWithoutAnyTimesWaitForNothing) {
  Observed observed = JobOf(1);
  for (int i = 0; i < 5; ++i) {
    observed.pods.push_back(Pod(0, i, WorkerPod::State::kFailed));
    observed.pods.back().created = "yesterday";
  }
  EXPECT_THAT(JudgeFailures(observed).waits, IsEmpty());
}

}  // namespace
}  // namespace grapevine::training_job
