#include "cli/nodes/pod_mirror.h"

#include <thread>

#include "tests/cli/nodes/node_registry_fixture.h"

namespace grapevine::nodes {
namespace {

class PodMirrorTest : public NodeRegistryFixture {
 protected:
  void SetUp() override {
    MakePod("a", "lab");
    ASSERT_TRUE(Sync().ok());
    ASSERT_EQ(PhaseOn(node_, "a"), "Pending");
  }
};

TEST_F(PodMirrorTest, AStatusIsSentUntilTheHeadHasIt) {
  EndOnNode("a", 1);
  EXPECT_NE(mirror_.Report().pods(0).status_json(), "");  // this call is lost
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(head_, "a"), "Failed");
  EXPECT_EQ(mirror_.Report().pods(0).status_json(), "");
}

TEST_F(PodMirrorTest, ADeletedPodEndsInOrderAndThenGoesFromTheHead) {
  ASSERT_TRUE(head_.Delete(controller::kPods, "default", "a", {}).ok());
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(node_, "a"), "deleted");
  EXPECT_EQ(PhaseOn(head_, "a"), "deleted");
  ASSERT_TRUE(node_.Delete(controller::kPods, "default", "a", {.grace_period_seconds = 0}).ok());
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(head_, "a"), "gone");
}

TEST_F(PodMirrorTest, ADeletedPodIsKilledAfterTheHeadsGracePeriod) {
  ASSERT_TRUE(head_.Delete(controller::kPods, "default", "a", {.grace_period_seconds = 1}).ok());
  std::this_thread::sleep_for(1s);  // the API server has no fake clock
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(head_, "a"), "gone");
  EXPECT_EQ(PhaseOn(node_, "a"), "gone");
}

TEST_F(PodMirrorTest, APodOfTheSameNameReplacesTheOldOne) {
  ASSERT_TRUE(head_.Delete(controller::kPods, "default", "a", {.grace_period_seconds = 0}).ok());
  MakePod("a", "lab");
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(controller::UidOf(*node_.Get(controller::kPods, "default", "a")),
            controller::UidOf(*head_.Get(controller::kPods, "default", "a")));
}

TEST_F(PodMirrorTest, ALeavingNodeReportsNoFailureAndStartsNothing) {
  EndOnNode("a", 143);
  mirror_.Leave();
  MakePod("b", "lab");
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(head_, "a"), "Pending");
  EXPECT_EQ(PhaseOn(node_, "b"), "gone");
}

TEST_F(PodMirrorTest, APodWhoseNameIsAPathIsIgnoredAndReportedOnce) {
  v1::Orders orders;
  v1::Orders::Pod& order = *orders.add_pods();
  order.set_uid("u1");
  order.set_json(R"({"metadata": {"name": "../b", "uid": "u1"}})");
  EXPECT_EQ(mirror_.Follow(orders),
            std::vector<std::string>{"ignored an invalid pod from the head"});
  EXPECT_TRUE(mirror_.Follow(orders).empty());
  EXPECT_EQ(PhaseOn(node_, "../b"), "gone");
}

TEST_F(PodMirrorTest, AnErrorThatIsNotUtf8IsReported) {
  nlohmann::json pod = node_.Get(controller::kPods, "default", "a").value();
  pod["status"] = local::NotStartedStatus(pod, absl::NotFoundError("/home/\xe4/log"), {});
  ASSERT_TRUE(node_.UpdateStatus(controller::kPods, pod).ok());
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(head_, "a"), "Failed");
}

}  // namespace
}  // namespace grapevine::nodes
