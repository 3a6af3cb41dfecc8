// Where a real scheduler puts worker pods.

#include <set>
#include <string>

#include "api/yaml.h"
#include "gtest/gtest.h"
#include "operator/training_job/pods/make_pod.h"
#include "tests/programs/cluster_fixture.h"

namespace grapevine::programs {
namespace {

// Two nodes, each in a zone of its own. The job has a pod on the near one.
class PlacementTest : public ClusterTest {
 protected:
  static constexpr int kTries = 8;  // a scheduler breaks a tie at random

  void SetUp() override {
    ClusterTest::SetUp();
    ASSERT_EQ(plane_.StartScheduler(), absl::OkStatus());
    near_ = name_space_ + "-near";
    far_ = name_space_ + "-far";
    for (const std::string& node : {near_, far_}) {
      AddMachine(node, 100);
      ASSERT_TRUE(Kubectl({"label", "node", node, "topology.kubernetes.io/zone=" + node}).ok());
    }
    job_.metadata = {.name = "job", .name_space = name_space_, .uid = name_space_};
    ASSERT_EQ(Place({{"nodeName", near_}}), near_);
  }
  void TearDown() override { EXPECT_TRUE(Kubectl({"delete", "node", near_, far_}).ok()); }

  // The node of a new pod with this template. Only the job's first pod stays.
  std::string Place(nlohmann::json spec, const std::set<std::string>& avoided = {}) {
    spec["containers"] = {{{"name", "w"}, {"image", "none"}, {"command", {"sleep", "600"}}}};
    job_.spec.workers.pod_template = {{"spec", spec}};
    const training_job::PodToCreate pod{.slot = pods_++, .avoided_nodes = avoided};
    nlohmann::json object =
        MakeWorkerPod(job_, pod, {.coordinator_address = "h:1", .pod_network = true});
    object["metadata"].erase("ownerReferences");  // the job does not exist
    EXPECT_EQ(client_->Create(controller::kPods, object).status(), absl::OkStatus());
    const std::string name = "pod/" + PodName("job", pod);
    EXPECT_EQ(WaitFor(name, "jsonpath={.spec.nodeName}"), absl::OkStatus());
    std::string node = Kubectl({"get", name, "--output=jsonpath={.spec.nodeName}"}).value_or("");
    if (pod.slot > 0) {
      EXPECT_TRUE(Kubectl({"delete", name, "--force"}).ok());
    }
    return node;
  }

  void ExpectOn(const std::string& node, const nlohmann::json& spec,
                const std::set<std::string>& avoided = {}) {
    for (int i = 0; i < kTries; ++i) ASSERT_EQ(Place(spec, avoided), node) << spec;
  }

  static nlohmann::json Preferring(const std::string& node) {
    return api::ParseYaml(
               "affinity: {nodeAffinity: {preferredDuringSchedulingIgnoredDuringExecution: [{"
               "weight: 100, preference: {matchExpressions: [{key: topology.kubernetes.io/zone, "
               "operator: In, values: [" +
               node + "]}]}}]}}")
        .value();
  }

  api::TrainingJob job_;
  std::string near_;
  std::string far_;
  int32_t pods_ = 0;
};

TEST_F(PlacementTest, APodJoinsTheZoneOfItsJobUnlessItPrefersOrAvoidsANode) {
  ExpectOn(near_, nlohmann::json::object());
  ExpectOn(far_, Preferring(far_));
  ExpectOn(far_, nlohmann::json::object(), {near_});
  ExpectOn(far_, Preferring(near_), {near_});
}

}  // namespace
}  // namespace grapevine::programs
