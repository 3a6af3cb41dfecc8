// The decisions for a job with spec.workerGroups.

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/pods/adoption.h"
#include "operator/training_job/pods/auxiliary_resources.h"
#include "operator/training_job/pods/make_pod.h"
#include "operator/training_job/pods/pod_reader.h"
#include "operator/training_job/policy/elasticity.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

json WithImage(const std::string& image) {
  return {{"spec", {{"containers", json::array({{{"name", "w"}, {"image", image}}})}}}};
}

// A job with two workers and two more in the group "large".
class WorkerGroupsTest : public ::testing::Test {
 protected:
  WorkerGroupsTest() {
    spec_.workers.pod_template = WithImage("small");
    spec_.worker_groups = {{"large", 2, WithImage("large")}};
  }

  // Adds a running pod, as the operator makes it and reads it from its cache.
  WorkerPod& Add(const std::string& group, int32_t slot, int32_t incarnation = 0) {
    json pod = MakeWorkerPod(observed_.job, {slot, incarnation, group}, {});
    pod["status"]["phase"] = "Running";
    TrimWorkerPod(pod);
    return observed_.pods.emplace_back(ReadWorkerPod(pod, "u").value());
  }
  void AddAll() {
    for (const char* group : {"", "large"}) {
      for (const int32_t slot : {0, 1}) Add(group, slot);
    }
  }
  void SetMembers(MemberId count) {
    std::vector<graph::Member> members;
    for (MemberId id = 1; id <= count; ++id) {
      members.push_back({id, id % 2 == 1 ? api::Side::kActive : api::Side::kPassive});
    }
    observed_.coordinator.graph =
        std::make_shared<const graph::Graph>(*graph::Graph::MakeComplete(members));
  }

  // "+pod" for each that is created, "-pod" for each that is deleted.
  std::vector<std::string> Changes() const {
    const Decision decision = Decide(observed_);
    std::vector<std::string> changes;
    changes.reserve(decision.create.size() + decision.remove.size());
    for (const PodToCreate& pod : decision.create) changes.push_back("+" + PodName("job", pod));
    for (const PodToDelete& pod : decision.remove) changes.push_back("-" + pod.name);
    return changes;
  }

  Observed observed_ = JobOf(2);
  api::TrainingJobSpec& spec_ = observed_.job.spec;
};

TEST_F(WorkerGroupsTest, EachGroupHasItsOwnSlotsAndTemplate) {
  EXPECT_THAT(Changes(), ElementsAre("+job-0-0", "+job-1-0", "+job-large-0-0", "+job-large-1-0"));
  const json pod = MakeWorkerPod(observed_.job, {1, 2, "large"}, {});
  EXPECT_EQ(pod["spec"]["containers"][0]["image"], "large");
  EXPECT_EQ(pod["metadata"]["labels"][api::kWorkerGroupLabel], "large");
  EXPECT_EQ(WhyNotOurs(pod, observed_.job), "") << "it can be adopted";

  AddAll();
  EXPECT_THAT(Changes(), IsEmpty());
  observed_.pods[3].state = WorkerPod::State::kFailed;
  EXPECT_THAT(Changes(), ElementsAre("+job-large-1-1"));
}

TEST_F(WorkerGroupsTest, ATemplateCannotMoveItsPodsToAnotherGroup) {
  spec_.workers.pod_template["metadata"]["labels"][api::kWorkerGroupLabel] = "large";
  EXPECT_EQ(Add("", 0).group, "");
}

TEST_F(WorkerGroupsTest, ScalingChangesOnlyItsOwnGroup) {
  AddAll();
  observed_.pods[2].state = WorkerPod::State::kPending;  // would go first in the whole job
  spec_.workers.replicas = 1;
  EXPECT_THAT(Changes(), ElementsAre("-job-1-0"));
  spec_.workers.replicas = 3;
  spec_.worker_groups[0].replicas = 1;
  EXPECT_THAT(Changes(), ElementsAre("+job-2-0", "-job-large-0-0"));
  spec_.workers.remove_first = {"job-0-0", "job-large-1-0"};
  EXPECT_THAT(Changes(), ElementsAre("+job-2-0", "-job-large-1-0"));
}

TEST_F(WorkerGroupsTest, GroupsAreAddedReorderedAndRemovedWhileTheJobRuns) {
  AddAll();
  SetMembers(4);
  spec_.worker_groups.insert(spec_.worker_groups.begin(), {"spot", 1, WithImage("spot")});
  EXPECT_THAT(Changes(), ElementsAre("+job-spot-0-0"));
  Add("spot", 0);
  SetMembers(5);
  EXPECT_THAT(Changes(), IsEmpty());
  spec_.worker_groups.pop_back();
  EXPECT_THAT(Changes(), ElementsAre("-job-large-1-0", "-job-large-0-0"));
}

TEST_F(WorkerGroupsTest, ASuspendedJobHasNoPodsInAnyGroup) {
  AddAll();
  spec_.suspend = true;
  EXPECT_THAT(Changes(), ElementsAre("-job-1-0", "-job-0-0", "-job-large-1-0", "-job-large-0-0"));
  EXPECT_EQ(Decide(observed_).status.worker_groups.at(0).desired, 0);
}

TEST_F(WorkerGroupsTest, ANewTemplateReplacesOnlyItsGroupsPodsOneByOne) {
  AddAll();
  SetMembers(4);
  spec_.worker_groups[0].pod_template = WithImage("newer");
  EXPECT_THAT(Changes(), ElementsAre("-job-large-0-0"));
  spec_.workers.pod_template = WithImage("newer");
  EXPECT_THAT(Changes(), ElementsAre("-job-0-0")) << "one in the whole job";
  SetMembers(3);
  EXPECT_THAT(Changes(), IsEmpty()) << "a pod is no member yet";
}

TEST_F(WorkerGroupsTest, AGroupWithoutNodesHoldsUpANewTemplateOnlyIfNoMemberIsToSpare) {
  AddAll();
  for (const size_t pod : {2, 3}) {
    observed_.pods[pod].state = WorkerPod::State::kPending;
    observed_.pods[pod].problem.reason = "Unschedulable";
  }
  SetMembers(2);
  spec_.workers.pod_template = WithImage("newer");
  EXPECT_THAT(Changes(), ElementsAre("-job-0-0"));
  spec_.workers.min_replicas = 2;
  EXPECT_THAT(Changes(), IsEmpty());
}

// The name, the labels and the hash are those that release 0.2.0 gives this pod.
TEST_F(WorkerGroupsTest, APodOfAnEarlierReleaseStays) {
  spec_.workers.replicas = 1;
  spec_.worker_groups.clear();
  json pod = PodObject({{"phase", "Running"}});
  pod["metadata"]["annotations"][api::kTemplateHashAnnotation] = "bceca251ecaa1e78";
  observed_.pods = {ReadWorkerPod(pod, "u").value()};
  SetMembers(1);
  EXPECT_THAT(Changes(), IsEmpty());
  EXPECT_EQ(Decide(observed_).status.workers.selector, "grapevine.dev/job-name=job");
  EXPECT_FALSE(
      MakeWorkerPod(observed_.job, {}, {})["metadata"]["labels"].contains(api::kWorkerGroupLabel));
}

TEST_F(WorkerGroupsTest, TheStatusCountsEachGroupAndShowsAnAutoscalerOnlyTheWorkers) {
  spec_.worker_groups[0].replicas = 5;
  AddAll();
  Add("large", 2);
  const api::TrainingJobStatus status = Decide(observed_).status;
  EXPECT_EQ(status.workers.desired, 2);
  EXPECT_EQ(status.workers.active, 2);
  EXPECT_EQ(status.workers.selector, "grapevine.dev/job-name=job,!grapevine.dev/worker-group");
  EXPECT_THAT(status.worker_groups, ElementsAre(api::WorkerGroupStatus{"large", 5, 3}));
}

TEST_F(WorkerGroupsTest, AProblemOfOneGroupDoesNotBlockAnother) {
  observed_.refusals[""] = {.reason = "QuotaExceeded", .message = "no GPUs", .left = 3s};
  EXPECT_THAT(Changes(), ElementsAre("+job-large-0-0", "+job-large-1-0"));
  observed_.refusals.clear();
  observed_.claims["large"].missing = "data";
  EXPECT_THAT(Changes(), ElementsAre("+job-0-0", "+job-1-0"));
  observed_.claims["large"] = {.one_pod = "data"};
  EXPECT_THAT(Changes(), ElementsAre("+job-0-0", "+job-1-0", "+job-large-0-0"));
  observed_.claims.clear();
  for (const int32_t incarnation : {0, 1}) {
    WorkerPod& pod = Add("large", 0, incarnation);
    pod.state = WorkerPod::State::kFailed;
    pod.created = pod.finished = api::FormatWallTime(observed_.wall);
  }
  EXPECT_THAT(Changes(), ElementsAre("+job-0-0", "+job-1-0", "+job-large-1-0"));
}

TEST_F(WorkerGroupsTest, APodIsKeptBesideOnlyThoseThatHaveItsClaim) {
  const auto mount = [](const char* claim, json& pod_template) {
    pod_template["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"] = claim;
  };
  const auto groups_beside = [&](const char* group, const char* claim) {
    const json pod = MakeWorkerPod(observed_.job, {0, 0, group, claim}, {.pod_network = true});
    const json& term =
        pod["spec"]["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    const json rules = term["labelSelector"].value("matchExpressions", json());
    return rules.is_null() ? "all"
                           : rules[0]["operator"].get<std::string>() + rules[0]["values"].dump();
  };
  mount("a", spec_.workers.pod_template);
  mount("a", spec_.worker_groups[0].pod_template);
  EXPECT_EQ(groups_beside("large", "a"), "all");
  mount("b", spec_.worker_groups[0].pod_template);
  EXPECT_EQ(groups_beside("", "a"), R"(NotIn["large"])");
  EXPECT_EQ(groups_beside("large", "b"), R"(In["large"])");
}

TEST_F(WorkerGroupsTest, AScriptNeedsAnImageInEachGroup) {
  spec_.scripted = true;
  EXPECT_EQ(WhyNoImage(spec_), "");
  spec_.worker_groups[0].pod_template = WithImage("");
  EXPECT_THAT(WhyNoImage(spec_),
              HasSubstr("spec.workerGroups[0].template.spec.containers[0].image"));
}

TEST_F(WorkerGroupsTest, TheDisruptionBudgetCountsAllGroups) {
  spec_.workers.min_replicas = 2;
  EXPECT_EQ(PodsThatStay(spec_), 2);
}

TEST(WorkerGroups, MembersOfAllGroupsCountTowardsTheMinimum) {
  JobRig rig(2, /*epochs=*/1000);
  rig.job.spec.workers.min_replicas = 2;
  rig.job.spec.worker_groups = {{.name = "large"}};
  ASSERT_TRUE(rig.RunUntil(10s, [&] { return rig.job.status.workers.members == 3; }));
  rig.starts_workers = false;
  rig.Kill(*rig.workers[0]);
  ASSERT_TRUE(rig.RunUntil(10s, [&] { return rig.job.status.workers.members == 2; }));
  EXPECT_TRUE(api::IsTrue(rig.job.status.conditions, api::kRunning));
  rig.job.spec.worker_groups.clear();
  EXPECT_TRUE(
      rig.RunUntil(10s, [&] { return api::IsTrue(rig.job.status.conditions, api::kDegraded); }));
  EXPECT_THAT(rig.problems, IsEmpty());
}

}  // namespace
}  // namespace grapevine::training_job
