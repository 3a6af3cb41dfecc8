#include "operator/training_job/policy/protocol_mismatch.h"

#include "api/labels.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/gang_admission.h"

namespace grapevine::training_job {
namespace {

// The scenarios job_protocol_*.txt have whole upgrades.
Observed TwoMismatchedPods(bool hold_model) {
  Observed observed;
  observed.job.spec.workers.replicas = observed.job.spec.workers.min_replicas = 2;
  observed.job.spec.checkpoint.path = "/c";
  observed.coordinator.graph = std::make_shared<const graph::Graph>();
  for (const std::string name : {"a", "b"}) {
    observed.pods.push_back({.name = name, .uid = name, .state = WorkerPod::State::kRunning});
    observed.coordinator.mismatched[name] = {name, /*protocol=*/1, hold_model};
  }
  return observed;
}

TEST(ProtocolMismatch, ConcernsNeitherAnEndedPodNorALaterOneOfTheSameName) {
  Observed observed = TwoMismatchedPods(/*hold_model=*/true);
  EXPECT_EQ(MismatchedPods(observed).size(), 2u);
  observed.pods[0].state = WorkerPod::State::kFailed;
  observed.pods[1].uid = "later";
  EXPECT_THAT(MismatchedPods(observed), testing::IsEmpty());
  EXPECT_EQ(DescribeMismatch(observed), "");
}

TEST(ProtocolMismatch, HoldsUpAJobOnlyIfTheModelIsNowhereElse) {
  EXPECT_FALSE(AwaitsRollback(TwoMismatchedPods(/*hold_model=*/false)));
  Observed observed = TwoMismatchedPods(/*hold_model=*/true);
  EXPECT_TRUE(AwaitsRollback(observed));
  observed.coordinator.registrants.push_back({.rules = {.member = true}, .connected = true});
  EXPECT_FALSE(AwaitsRollback(observed));
}

TEST(ProtocolMismatch, PodsWithTheModelAreNotReleasedForAnotherJob) {
  for (const bool hold_model : {false, true}) {
    Observed observed = TwoMismatchedPods(hold_model);
    observed.job.status.progress.samples = 100;
    EXPECT_NE(GangDemandOf(observed)->can_give_way, hold_model);
  }
}

TEST(ProtocolMismatch, EndsOnlyALocalJobThatNoWorkerCanStart) {
  Observed observed = TwoMismatchedPods(/*hold_model=*/false);
  EXPECT_FALSE(JudgeEnding(observed, {}));
  observed.job.metadata.annotations[api::kEndIfStartFailsAnnotation] = "true";
  EXPECT_EQ(JudgeEnding(observed, {})->reason, kProtocolMismatch);
  observed.coordinator.mismatched.erase("a");
  EXPECT_FALSE(JudgeEnding(observed, {}));
}

}  // namespace
}  // namespace grapevine::training_job
