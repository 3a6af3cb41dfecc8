#include "operator/training_job/status/job_status.h"

#include <cmath>

#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

TEST(JobStatus, OnlySucceededAndFailedAreFinal) {
  api::TrainingJobStatus status;
  EXPECT_FALSE(IsOver(status));
  for (const char* type : {api::kRunning, api::kSuspended, api::kDegraded}) {
    status.conditions = {{.type = type, .status = "True"}};
    EXPECT_FALSE(IsOver(status)) << type;
  }
  for (const char* type : {api::kSucceeded, api::kFailed}) {
    status.conditions = {{.type = type, .status = "False"}};
    EXPECT_FALSE(IsOver(status)) << type;
    status.conditions = {{.type = type, .status = "True"}};
    EXPECT_TRUE(IsOver(status)) << type;
  }
}

// As `kubectl get tj` shows it.
std::string StateOf(const Observed& observed) {
  for (const api::Condition& condition : Decide(observed).status.conditions) {
    if (condition.status == "True") return condition.type;
  }
  return "";
}

TEST(JobStatus, AJobWhosePodsDoNotStartIsWaiting) {
  Observed refused = JobOf(1);
  refused.refusals[""] = {.reason = "QuotaExceeded", .message = "exceeded quota", .left = 3s};
  EXPECT_EQ(StateOf(refused), "Waiting");
  Observed unclaimed = JobOf(1);
  unclaimed.claims[""].missing = "data";
  EXPECT_EQ(StateOf(unclaimed), "Waiting");
  Observed pending = JobOf(1);
  pending.pods = {Pod(0, 0, WorkerPod::State::kPending)};
  EXPECT_EQ(StateOf(pending), "Initialized") << "it starts";
  pending.pods[0].problem.reason = "Unschedulable";
  EXPECT_EQ(StateOf(pending), "Waiting");
  pending.pods[0].state = WorkerPod::State::kFailed;
  pending.pods[0].disrupted = true;
  EXPECT_EQ(StateOf(pending), "Waiting") << "a kubelet refused it";
  pending.job.spec.suspend = true;
  EXPECT_EQ(StateOf(pending), "Suspended");
}

TEST(JobStatus, ALossThatIsNoNumberIsLeftOut) {
  Observed observed = JobOf(1);
  observed.coordinator.ending.final_result = {
      .loss = std::nan(""), .accuracy = 0.1, .checkpoint = "/c"};
  Decision decision;
  FillStatus(observed, {}, decision);
  ASSERT_TRUE(decision.status.result);
  EXPECT_FALSE(decision.status.result->loss);
  EXPECT_EQ(decision.status.result->accuracy, 0.1);
}

TEST(JobStatus, WorkersWarningsStayWhileANewLeaderDoesNotKnowThem) {
  Observed observed = JobOf(1);
  const auto warning = [&observed] {
    Decision decision{.status = observed.job.status};
    FillStatus(observed, {}, decision);
    observed.job.status = decision.status;
    const api::Condition* found =
        api::FindCondition(decision.status.conditions, api::kWorkerWarning);
    return found == nullptr ? "" : found->reason + ": " + found->message;
  };
  EXPECT_EQ(warning(), "");
  observed.coordinator.warnings = {{"ClassWithoutPictures", {1, "no cat"}},
                                   {"SampleUnreadable", {2, "one"}}};
  EXPECT_EQ(warning(), "ClassWithoutPictures: no cat; one");
  observed.coordinator.warnings.clear();
  EXPECT_EQ(warning(), "ClassWithoutPictures: no cat; one");
}

TEST(JobStatus, ProgressDoesNotGoBackWhileMembersReturnToANewLeader) {
  Observed observed = JobOf(2);
  observed.job.status.progress.samples = 900;
  observed.coordinator.known = true;
  observed.coordinator.samples_total = 1000;
  observed.coordinator.samples = 700;
  const auto samples = [&](bool returning) {
    Decision decision{.status = observed.job.status};
    FillStatus(observed, {.returning = returning}, decision);
    return decision.status.progress.samples;
  };
  EXPECT_EQ(samples(true), 900);
  EXPECT_EQ(samples(false), 700);  // begun again from a checkpoint
  observed.coordinator.samples = 950;
  EXPECT_EQ(samples(true), 950);
}

TEST(JobStatus, BytesSentNeverFall) {
  Observed observed = JobOf(2);
  observed.job.status.bytes_sent = 900;
  const auto written = [&](int64_t counted) {
    observed.coordinator.bytes_sent = counted;
    Decision decision{.status = observed.job.status};
    FillStatus(observed, {}, decision);
    return decision.status.bytes_sent;
  };
  EXPECT_EQ(written(700), 900);
  EXPECT_EQ(written(950), 950);
}

TEST(JobStatus, AJobIsDegradedOnceItHasHadItsMembersAndNoSooner) {
  Observed observed = JobOf(2);
  observed.job.spec.workers.min_replicas = 2;
  observed.coordinator.training_since = observed.now;
  const auto degraded = [&](size_t members) {
    Decision decision{.status = observed.job.status};
    FillStatus(observed, {.members = members}, decision);
    observed.job.status = decision.status;
    return api::IsTrue(decision.status.conditions, api::kDegraded);
  };
  EXPECT_FALSE(degraded(1));  // the first one is there before the second
  EXPECT_FALSE(degraded(2));
  EXPECT_TRUE(degraded(1));
  EXPECT_TRUE(degraded(0));
  EXPECT_FALSE(degraded(2));
}

TEST(JobStatus, ResultsHaveAsManyDigitsAsAnybodyReads) {
  Observed observed = JobOf(1);
  observed.coordinator.ending.final_result = {
      .loss = 0.0574312345, .accuracy = 355.0 / 360, .checkpoint = ""};
  Decision decision;
  FillStatus(observed, {}, decision);
  EXPECT_EQ(api::ToJson(decision.status)["result"]["accuracy"], "0.986111");
  EXPECT_EQ(api::ToJson(decision.status)["result"]["loss"], "0.057431");
}

}  // namespace
}  // namespace grapevine::training_job
