#include "operator/training_job/policy/replacement.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/apply.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/gang_admission.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"
#include "tests/operator/training_job/reconciler_rig.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

api::UnhealthyWorker Stalled(const std::string& pod, MemberId member = 1) {
  return {member, pod, "", api::kStalled, "no progress for 60 s", api::kReplaced};
}

// Decides, and writes the status.
Decision Step(Observed& observed) {
  Decision decision = Decide(observed);
  observed.job.status = decision.status;
  return decision;
}

TEST(Replacement, IsRecordedFirstAndCountsOnceAlsoUnderANewLeader) {
  Observed observed = JobOf(1);
  observed.pods = {Pod(0, 0)};
  observed.pods[0].node = "a";
  observed.coordinator.unhealthy = {Stalled("job-0-0"), Stalled("job-0-0")};
  observed.coordinator.unhealthy[1].reason = api::kNotFinite;
  EXPECT_THAT(Step(observed).remove, IsEmpty());
  EXPECT_THAT(Step(observed).remove, SizeIs(1));

  observed.coordinator.unhealthy.clear();
  const Decision again = Step(observed);
  ASSERT_THAT(again.remove, SizeIs(1));
  EXPECT_TRUE(again.remove[0].short_grace);
  EXPECT_EQ(again.remove[0].reason, "unhealthy (Stalled): no progress for 60 s");

  observed.pods.clear();
  const Decision next = Step(observed);
  ASSERT_THAT(next.create, SizeIs(1));
  EXPECT_EQ(next.create[0].incarnation, 1);
  EXPECT_THAT(next.create[0].avoided_nodes, ElementsAre("a"));
  EXPECT_EQ(next.status.workers.restarts, 1);

  observed.pods = {Pod(0, 1, WorkerPod::State::kFailed)};
  EXPECT_EQ(Step(observed).status.workers.restarts, 2);
}

TEST(Replacement, OfAPodThatAlsoFailsCountsOnce) {
  Observed observed = JobOf(1);
  observed.pods = {Pod(0, 0)};
  observed.coordinator.unhealthy = {Stalled("job-0-0")};
  Step(observed);
  observed.pods[0].state = WorkerPod::State::kFailed;
  const Decision decision = Step(observed);
  EXPECT_THAT(decision.remove, IsEmpty());
  EXPECT_EQ(decision.status.workers.restarts, 1);
}

TEST(Replacement, CountsMoreWorkersThanTheStatusLists) {
  constexpr int kWorkers = api::kMostUnhealthyWorkers + 8;
  Observed observed = JobOf(kWorkers);
  observed.job.spec.failure_policy.max_restarts = 100;
  for (int slot = 0; slot < kWorkers; ++slot) {
    observed.pods.push_back(Pod(slot, 0));
    observed.coordinator.unhealthy.push_back(Stalled(observed.pods.back().name, slot + 1));
  }
  for (int round = 0; round < 6; ++round) {
    for (const PodToDelete& pod : Step(observed).remove) {
      std::erase_if(observed.pods, [&](const WorkerPod& each) { return each.uid == pod.uid; });
    }
    EXPECT_LE(observed.job.status.unhealthy_workers.size(), api::kMostUnhealthyWorkers);
  }
  EXPECT_THAT(observed.pods, IsEmpty());
  EXPECT_EQ(observed.job.status.workers.restarts, kWorkers);
}

TEST(Replacement, StaysInItsGroupAndDoesNotCountIfThatMayFail) {
  for (const bool may_fail : {false, true}) {
    Observed observed = JobOf(0);
    observed.job.spec.worker_groups = {{.name = "lab-2", .replicas = 1, .may_fail = may_fail}};
    observed.pods = {Pod(0, 0)};
    observed.pods[0].group = "lab-2";
    observed.pods[0].name = "job-lab-2-0-0";
    observed.coordinator.unhealthy = {Stalled("job-lab-2-0-0")};
    Step(observed);
    EXPECT_THAT(Step(observed).remove, SizeIs(1));
    observed.pods.clear();
    const Decision next = Step(observed);
    ASSERT_THAT(next.create, SizeIs(1));
    EXPECT_EQ(PodName("job", next.create[0]), "job-lab-2-0-1");
    EXPECT_EQ(next.status.workers.restarts, may_fail ? 0 : 1);
  }
}

TEST(Replacement, LeavesASuspectWorkerAlone) {
  Observed observed = JobOf(1);
  observed.pods = {Pod(0, 0)};
  observed.coordinator.unhealthy = {Stalled("job-0-0")};
  observed.coordinator.unhealthy[0].state = api::kSuspect;
  Step(observed);
  EXPECT_THAT(Step(observed).remove, IsEmpty());
  EXPECT_EQ(observed.job.status.workers.restarts, 0);
}

// Runs until a worker has the result, and reports that one as stalled.
void StallFinalizer(JobRig& rig) {
  ASSERT_TRUE(rig.RunUntil(30s, [&] { return rig.job.status.result.has_value(); }));
  rig.unhealthy.push_back(Stalled(rig.job.status.result->pod, rig.unhealthy.size() + 1));
  rig.Reconcile();
  rig.Run(200ms);
}

TEST(Replacement, AtTheEndLetsAnotherWorkerFinalize) {
  for (const int workers : {1, 2}) {
    JobRig rig(workers, 2, /*scripted=*/true);
    StallFinalizer(rig);
    ASSERT_TRUE(rig.RunUntil(30s, [&] { return rig.job.status.result.has_value(); }));
    EXPECT_EQ(rig.job.status.result->pod, workers == 1 ? "digits-0-1" : "digits-1-0");
    rig.End(*rig.workers.back());
    rig.Run(1s);
    EXPECT_TRUE(api::IsTrue(rig.job.status.conditions, api::kSucceeded));
    EXPECT_EQ(rig.job.status.workers.restarts, 1);
    EXPECT_THAT(rig.problems, IsEmpty());
  }
}

TEST(Replacement, BeyondMaxRestartsFailsTheJobWithItsCause) {
  JobRig rig(1, 2, /*scripted=*/true);
  rig.job.spec.failure_policy.max_restarts = 1;
  StallFinalizer(rig);
  StallFinalizer(rig);
  const api::Condition* failed = api::FindCondition(rig.job.status.conditions, api::kFailed);
  EXPECT_EQ(failed->reason, "TooManyRestarts");
  EXPECT_EQ(failed->message,
            "2 pods failed, maxRestarts is 1; last failure: digits-0-1, unhealthy (Stalled): no "
            "progress for 60 s");
  EXPECT_THAT(rig.pods, IsEmpty());
}

// From the cache. Its worker has exited, and other containers may still run.
WorkerPod EndedPod(const char* phase, int exit_code, api::WallTime at) {
  const json worker = {{"name", "w"}, {"state", {{"terminated", {{"exitCode", exit_code}}}}}};
  json pod = PodObject({{"phase", phase}, {"containerStatuses", json::array({worker})}});
  pod["metadata"]["annotations"] = {{kWorkerContainerAnnotation, "w"},
                                    {kReplacedAtAnnotation, api::FormatWallTime(at)}};
  pod["spec"] = {{"nodeName", "a"}, {"activeDeadlineSeconds", kEndPodSeconds}};
  TrimWorkerPod(pod);
  return ReadWorkerPod(pod, "u").value();
}

TEST(Replacement, KeepsAnEndedPodAndIgnoresItsExitCode) {
  for (const auto& [phase, exit_code] :
       {std::pair("Failed", 137), {"Failed", 0}, {"Succeeded", 0}}) {
    Observed observed = JobOf(1);
    observed.job.spec.scripted = true;
    observed.job.status.result = api::ResultStatus{.pod = "job-0-0"};
    observed.pods = {EndedPod(phase, exit_code, observed.wall - 3600s)};
    const Decision decision = Decide(observed);
    EXPECT_FALSE(decision.status.result.has_value());
    EXPECT_EQ(decision.status.workers.restarts, 0);
    EXPECT_THAT(decision.remove, IsEmpty());
    ASSERT_THAT(decision.create, SizeIs(1));
    EXPECT_EQ(decision.create[0].incarnation, 1);
    EXPECT_EQ(GangDemandOf(observed)->leaving, 0);
  }
}

TEST(Replacement, DelaysTheFinalEvaluationUntilTheOldScriptHasEnded) {
  for (const bool ended : {false, true}) {
    Observed observed = Training({3});
    observed.job.spec.scripted = true;
    observed.coordinator.chief = 3;
    observed.coordinator.ending = {.finish_since = observed.now, .idle = true};
    observed.pods = {EndedPod(ended ? "Failed" : "Running", 0, observed.wall)};
    coordinator::Directives directives;
    WindUp(observed, directives);
    EXPECT_EQ(directives.finalize.has_value(), ended);
  }
}

TEST(Replacement, RemovesAStalledChiefOnlyOnceItsPodHasEnded) {
  const auto is_removed = [](const char* phase, MemberId chief) {
    JobRig rig(2, 50, /*scripted=*/true);
    EXPECT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
    Observed observed = rig.Observe();
    coordinator::RegistrantView& first = observed.coordinator.registrants[0];
    first.stalled = true;
    observed.coordinator.chief = chief;
    WorkerPod& pod = *std::ranges::find(observed.pods, first.rules.pod, &WorkerPod::name);
    const WorkerPod ended = EndedPod(phase, 137, observed.wall);
    pod.state = ended.state;
    pod.ending_since = ended.ending_since;
    return Decide(observed).directives.publish.has_value();
  };
  EXPECT_FALSE(is_removed("Running", /*chief=*/1));
  EXPECT_TRUE(is_removed("Failed", /*chief=*/1));
  EXPECT_TRUE(is_removed("Running", /*chief=*/2));
}

TEST(Replacement, ThatFailsTheJobKeepsTheLogToo) {
  Observed observed = JobOf(1);
  observed.job.spec.failure_policy.max_restarts = 0;
  observed.pods = {Pod(0, 0)};
  observed.coordinator.unhealthy = {Stalled("job-0-0")};
  ASSERT_TRUE(api::IsTrue(Step(observed).status.conditions, api::kFailed));
  observed.wall += 3600s;
  const Decision decision = Step(observed);
  ASSERT_THAT(decision.remove, SizeIs(1));
  EXPECT_TRUE(decision.remove[0].keep_log);
}

// The job's status says that the worker of job-0-0 is to be replaced.
class ReplacementInACluster : public ReconcilerRig {
 protected:
  void SetUp() override;
};

void ReplacementInACluster::SetUp() {
  Submit("job", R"(
workers:
  replicas: 1
  template:
    spec:
      nodeName: a
      containers: [{name: worker, image: mine, command: [python]}]
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 5, preference: {}}]
)");
  Settle();
  json job = server_.Get(kTrainingJobs, "default", "job").value();
  api::TrainingJobStatus status = api::StatusFromJson(job["status"]);
  status.unhealthy_workers = {Stalled("job-0-0")};
  status.unhealthy_workers[0].node = "a";
  job["status"] = api::ToJson(status);
  ASSERT_TRUE(server_.UpdateStatus(kTrainingJobs, job).ok());
  Restart();
}

TEST_F(ReplacementInACluster, EndsThePodAndPrefersAnotherNode) {
  Settle();
  EXPECT_EQ(PodNamed("job-0-0")["spec"]["activeDeadlineSeconds"], 1);
  EXPECT_FALSE(PodNamed("job-0-0")["metadata"].contains("deletionTimestamp"));
  EXPECT_THAT(events_["PodsDeleted"], IsEmpty());
  EXPECT_EQ(PodNamed("job-0-1")["spec"]["affinity"]["nodeAffinity"], json::parse(R"(
    {"preferredDuringSchedulingIgnoredDuringExecution": [
      {"weight": 5, "preference": {}},
      {"weight": 100, "preference": {"matchFields": [
        {"key": "metadata.name", "operator": "NotIn", "values": ["a"]}]}}]})"));
}

TEST_F(ReplacementInACluster, DeletesAPodThatDoesNotEndAlsoUnderANewLeader) {
  Settle();
  Restart();
  wall_ += 59s;
  Settle();
  EXPECT_FALSE(PodNamed("job-0-0")["metadata"].contains("deletionTimestamp"));
  EXPECT_EQ(again_, 1s);
  wall_ += 1s;
  Settle();
  EXPECT_EQ(PodNamed("job-0-0")["metadata"]["deletionGracePeriodSeconds"], 1);
  EXPECT_THAT(events_["PodsDeleted"],
              ElementsAre("job-0-0 deleted: it has not ended 60 s after its replacement"));
}

TEST_F(ReplacementInACluster, DeletesAPodThatMayNotGetADeadline) {
  client_.patches = absl::PermissionDeniedError("denied by a webhook");
  Settle();
  EXPECT_EQ(PodNamed("job-0-0")["metadata"]["deletionGracePeriodSeconds"], 1);
}

TEST_F(ReplacementInACluster, DeletesAPodWhoseLogIsAFile) {
  Restart(/*pod_network=*/false);
  Settle();
  EXPECT_EQ(PodNamed("job-0-0")["metadata"]["deletionGracePeriodSeconds"], 1);
}

}  // namespace
}  // namespace grapevine::training_job
