#include "operator/training_job/pods/pod_group.h"

#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "operator/training_job/pods/pod_reader.h"
#include "tests/operator/training_job/observed_job.h"
#include "tests/operator/training_job/reconciler_rig.h"

namespace grapevine::training_job {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class PodGroupTest : public ReconcilerRig {
 protected:
  void Want(const std::string& workers) {
    Submit("job", "{training: {model: mlp, dataset: {name: digits}}, workers: " + workers + "}");
    Settle();
  }
  // The group that each pod names.
  std::vector<std::string> Named() {
    std::vector<std::string> names;
    for (json& pod : All(kPods)) {
      TrimWorkerPod(pod);
      names.push_back(ReadWorkerPod(pod, controller::ControllerUidOf(pod)).value().pod_group);
    }
    return names;
  }
};

TEST_F(PodGroupTest, AllPodsNameOneWithTheJobsMinimumAndPriority) {
  Want("{replicas: 3, minReplicas: 2, template: {spec: {priorityClassName: high}}}");
  ASSERT_THAT(All(kPodGroups), SizeIs(1));
  const json group = All(kPodGroups)[0];
  EXPECT_EQ(group["spec"].dump(),
            R"({"priorityClassName":"high","schedulingPolicy":{"gang":{"minCount":2}}})");
  EXPECT_EQ(controller::ControllerUidOf(group), controller::UidOf(All(kTrainingJobs)[0]));
  EXPECT_EQ(client_.calls["podgroups"], 1);
  Want("{minReplicas: 3}");
  EXPECT_EQ(All(kPodGroups)[0]["spec"]["schedulingPolicy"]["gang"]["minCount"], 3);
  Want("{replicas: 4}");
  EXPECT_THAT(Named(), SizeIs(4));
  EXPECT_THAT(Named(), Each(controller::KeyOf(group).name));
}

TEST_F(PodGroupTest, AJobWithAMinimumOfOneHasNoneAndItsPodsAreNotJoinedByGroupedOnes) {
  Want("{replicas: 2}");
  Want("{replicas: 3, minReplicas: 3}");
  EXPECT_THAT(Named(), ElementsAre("", "", ""));
  EXPECT_EQ(client_.calls["podgroups"], 0);
}

TEST_F(PodGroupTest, PodsThatWaitInAGroupThatNoLongerAppliesAreMadeAgain) {
  Want("{replicas: 2, minReplicas: 2}");
  Want("{minReplicas: 1}");
  EXPECT_THAT(Named(), ElementsAre("", ""));
}

TEST_F(PodGroupTest, AServerWithoutThemGetsPodsAsBefore) {
  client_.failures["podgroups"] = absl::NotFoundError("no such resource");
  Want("{replicas: 2, minReplicas: 2}");
  EXPECT_THAT(Named(), ElementsAre("", ""));
  EXPECT_THAT(events_["PodGroupRefused"], IsEmpty());
  EXPECT_EQ(client_.calls["podgroups"], 1);
}

TEST_F(PodGroupTest, WithoutTheRightPodsAreMadeAsBeforeAndAnEventSaysSo) {
  client_.failures["podgroups"] = absl::PermissionDeniedError("forbidden");
  Want("{replicas: 2, minReplicas: 2}");
  EXPECT_THAT(Named(), ElementsAre("", ""));
  EXPECT_THAT(events_["PodGroupRefused"], ElementsAre(HasSubstr("forbidden")));
}

TEST(PodGroupOfAJob, IsLeftOutIfOthersPlaceItsPodsOrTheirPrioritiesDiffer) {
  Observed observed = JobOf(2);
  observed.job.spec.workers.min_replicas = 2;
  EXPECT_TRUE(PodGroupOf(observed));
  for (const char* other :
       {"{spec: {schedulerName: volcano}}", "{spec: {schedulingGroup: {podGroupName: own}}}",
        "{spec: {priorityClassName: high}}",
        "{metadata: {labels: {kueue.x-k8s.io/queue-name: q}}}"}) {
    observed.job.spec.worker_groups = {{"other", 1, api::ParseYaml(other).value()}};
    EXPECT_FALSE(PodGroupOf(observed)) << other;
  }
  observed.job.spec.worker_groups.clear();
  observed.job.metadata.labels[api::kQueueNameLabel] = "q";
  EXPECT_FALSE(PodGroupOf(observed));
}

}  // namespace
}  // namespace grapevine::training_job
