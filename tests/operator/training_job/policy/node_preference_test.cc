#include "operator/training_job/policy/node_preference.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/pods/pod_reader.h"
#include "tests/operator/training_job/reconciler_rig.h"

namespace grapevine::training_job {
namespace {

// A job of one pod that has once replaced a worker.
class NodePreference : public ReconcilerRig {
 protected:
  void Start(const std::string& pod_metadata = "{}") {
    Submit("job", "workers: {replicas: 1, template: {metadata: " + pod_metadata +
                      ", spec: {containers: [{name: w, image: mine, command: [python]}]}}}");
    json job = server_.Get(kTrainingJobs, "default", "job").value();
    job["status"] = api::ToJson(api::TrainingJobStatus{
        .unhealthy_workers = {{1, "job-0-0", "a", api::kStalled, "", api::kReplaced}}});
    ASSERT_TRUE(server_.UpdateStatus(kTrainingJobs, job).ok());
    Settle();
  }
  json OnlyPod() {
    EXPECT_THAT(PodNames(), testing::SizeIs(1));
    return All(kPods).at(0);
  }
  bool HasPreference() { return OnlyPod().dump().contains("matchFields"); }
  void WaitAs(const char* reason, Duration time) {
    json pod = OnlyPod();
    pod["status"]["conditions"] = {
        {{"type", "PodScheduled"}, {"status", "False"}, {"reason", reason}}};
    ASSERT_TRUE(server_.UpdateStatus(kPods, pod).ok());
    Settle();
    Settle(time);
  }
};

TEST_F(NodePreference, IsDroppedOnceForAPodThatStaysUnschedulable) {
  Start("{annotations: {grapevine.dev/avoids-nodes: 'true'}}");
  WaitAs("Unschedulable", kPreferenceLimit - 1s);
  EXPECT_TRUE(HasPreference());
  EXPECT_EQ(again_, 1s);
  Settle(1s);
  EXPECT_FALSE(HasPreference());
  WaitAs("Unschedulable", 3600s);
  Restart();
  WaitAs("Unschedulable", 3600s);
  EXPECT_THAT(events_["PodsDeleted"], testing::SizeIs(1));
}

TEST_F(NodePreference, ReturnsOnceTheSlotHasHadANode) {
  Start();
  WaitAs("Unschedulable", kPreferenceLimit);
  ASSERT_FALSE(HasPreference());
  const std::string name = PodNames().at(0);
  ASSERT_TRUE(server_.Patch(kPods, "default", name, {{"spec", {{"nodeName", "b"}}}}).ok());
  Settle();
  RemovePod(name);
  Settle();
  EXPECT_TRUE(HasPreference());
}

TEST_F(NodePreference, LastsInAQueueAndForLongerAfterIt) {
  Start("{labels: {kueue.x-k8s.io/queue-name: q}}");
  WaitAs("SchedulingGated", 3600s);
  WaitAs("Unschedulable", kPreferenceLimitInQueue - 1s);
  EXPECT_TRUE(HasPreference());
  Settle(1s);
  EXPECT_FALSE(HasPreference());
}

TEST_F(NodePreference, IsKnownOfACachedPod) {
  Start("{labels: {kueue.x-k8s.io/queue-name: q}}");
  json object = OnlyPod();
  TrimWorkerPod(object);
  const WorkerPod pod = ReadWorkerPod(object, controller::ControllerUidOf(object)).value();
  EXPECT_TRUE(pod.avoids_nodes);
  EXPECT_TRUE(pod.queued);
}

}  // namespace
}  // namespace grapevine::training_job
