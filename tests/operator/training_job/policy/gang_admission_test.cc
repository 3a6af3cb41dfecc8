#include "operator/training_job/policy/gang_admission.h"

#include <string>

#include "gmock/gmock.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"
#include "tests/operator/training_job/reconciler_rig.h"

namespace grapevine::training_job {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// A job with a minimum of two, whose second pod has no node for `reason`.
Observed HalfPlaced(const std::string& reason) {
  Observed observed = JobOf(2);
  observed.job.spec.workers.min_replicas = 2;
  observed.pods = {Pod(0, 0), Pod(1, 0, WorkerPod::State::kPending)};
  observed.pods[1].assigned = false;
  observed.pods[1].problem.reason = reason;
  return observed;
}

TEST(GangAdmission, AJobIsBlockedIfSchedulerQueueOrQuotaLackCapacity) {
  for (const char* reason : {"Unschedulable", "SchedulingGated"}) {
    const GangDemand need = GangDemandOf(HalfPlaced(reason)).value();
    EXPECT_TRUE(need.blocked && need.can_give_way && !need.trains) << reason;
    EXPECT_EQ(need.held, 1);
  }
  Observed observed = HalfPlaced("");
  EXPECT_FALSE(GangDemandOf(observed)->blocked) << "the scheduler has not tried yet";
  observed.refusals[""] = {.reason = "QuotaExceeded"};
  EXPECT_FALSE(GangDemandOf(observed)->blocked) << "the quota suffices for the minimum";
  observed.job.spec.workers.min_replicas = 3;
  EXPECT_TRUE(GangDemandOf(observed)->blocked);
  EXPECT_EQ(GangDemandOf(observed)->held, 2);
  observed.job.spec.suspend = true;
  EXPECT_FALSE(GangDemandOf(observed));
}

TEST(GangAdmission, AJobThatOnlyWaitsInAQueueTakesNobodysPods) {
  for (const std::string reason : {"Unschedulable", "SchedulingGated"}) {
    Observed observed = HalfPlaced(reason);
    observed.pods.erase(observed.pods.begin());
    EXPECT_EQ(GangDemandOf(observed).value().blocked, reason == "Unschedulable");
  }
}

TEST(GangAdmission, AJobKeepsAWorkerThatIsCutOffWithAModelThatIsNotSaved) {
  Observed observed = HalfPlaced("Unschedulable");
  observed.job.spec.checkpoint.path = "/c";
  observed.coordinator.samples = 32;
  observed.coordinator.graph = std::make_shared<const graph::Graph>();
  EXPECT_TRUE(GangDemandOf(observed).value().can_give_way);
  observed.coordinator.unsaved_at = observed.now;
  EXPECT_FALSE(GangDemandOf(observed).value().can_give_way);
}

TEST(GangAdmission, AWaitingPodInAPodGroupOfItsTemplateIsKept) {
  Observed observed = HalfPlaced("Unschedulable");
  observed.job.spec.workers.min_replicas = 1;
  observed.pods[1].pod_group = "own";
  EXPECT_THAT(Decide(observed).remove, IsEmpty());
}

TEST(GangAdmission, AJobKeepsItsPodsIfItsTrainingWouldBeLostOrItsMinimumIsOne) {
  Observed observed = HalfPlaced("Unschedulable");
  observed.coordinator.samples = 32;
  EXPECT_FALSE(GangDemandOf(observed)->can_give_way);
  observed.job.spec.checkpoint.path = "/c";
  EXPECT_TRUE(GangDemandOf(observed)->can_give_way);
  Observed failing = observed;
  failing.coordinator.saving.unwritten = {.member = 1};
  EXPECT_FALSE(GangDemandOf(failing)->can_give_way);
  observed.job.spec.workers.min_replicas = 1;
  EXPECT_FALSE(GangDemandOf(observed)->can_give_way);
}

TEST(GangAdmission, AJobThatHasTrainedSavesFirstAndContinuesFromThere) {
  JobRig rig(2, 1000);
  rig.job.spec.checkpoint.path = "/c";
  rig.Run(3s);
  rig.job.spec.workers.min_replicas = 3;
  rig.gives_way_to = {"elsewhere", "secret"};
  rig.Reconcile();
  EXPECT_THAT(rig.last.remove, IsEmpty());
  ASSERT_TRUE(rig.RunUntil(10s, [&] { return rig.pods.empty(); }));
  const int64_t samples = rig.job.status.progress.samples;
  EXPECT_GT(samples, 0);
  const api::Condition degraded = *api::FindCondition(rig.job.status.conditions, api::kDegraded);
  EXPECT_EQ(degraded.reason, kGivingWay);
  EXPECT_THAT(degraded.message, HasSubstr("until a job of another namespace trains"));
  rig.gives_way_to.reset();
  ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 2; }));
  EXPECT_EQ(rig.workers[2]->starts.at(0).from(), proto::Start::FROM_CHECKPOINT);
  EXPECT_EQ(rig.job.status.progress.samples, samples);
  EXPECT_EQ(rig.job.status.workers.restarts, 0);
}

class GangAdmissionTest : public ReconcilerRig {
 protected:
  // Two jobs with a minimum of two. The first pod of each has a node.
  void Deadlock(const std::string& reason) {
    for (const std::string job : {"a", "b"}) {
      Submit(job, R"({training: {model: mlp, dataset: {name: digits}},
                      workers: {replicas: 2, minReplicas: 2}})");
      Settle();
      ASSERT_TRUE(
          server_.Patch(kPods, "default", job + "-0-0", {{"spec", {{"nodeName", "n"}}}}).ok());
      json pod = PodNamed(job + "-1-0");
      pod["status"]["conditions"] = {
          {{"type", "PodScheduled"}, {"status", "False"}, {"reason", reason}}};
      ASSERT_TRUE(server_.UpdateStatus(kPods, pod).ok());
    }
    Settle();
    EXPECT_EQ(again_, 2s);
    Settle(GangQueue::kDebounce);
    EXPECT_THAT(events_["PodsDeleted"], ElementsAre(HasSubstr("b-1-0 and b-0-0 deleted")));
    RemovePod("b-0-0");
    Settle();
  }
};

TEST_F(GangAdmissionTest, TheYoungerJobSaysSoAndGetsPodsAgainWhenTheOlderIsDeleted) {
  Deadlock("Unschedulable");
  EXPECT_THAT(PodNames(), ElementsAre("a-0-0", "a-1-0"));
  const api::Condition waiting = ConditionOf("b", api::kWaiting);
  EXPECT_EQ(waiting.reason, kGivingWay);
  EXPECT_THAT(waiting.message, HasSubstr("releases its pods until job a trains"));
  EXPECT_THAT(events_[kGivingWay], ElementsAre(waiting.message));
  Withdraw("a");
  Settle();
  EXPECT_THAT(PodNames(), ::testing::IsSupersetOf({"b-0-0", "b-1-0"}));
}

TEST_F(GangAdmissionTest, AlsoAppliesToJobsThatShareTheQuotaOfAQueue) {
  Deadlock("SchedulingGated");
  EXPECT_THAT(PodNames(), ElementsAre("a-0-0", "a-1-0"));
}

}  // namespace
}  // namespace grapevine::training_job
