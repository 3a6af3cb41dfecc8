#include "cli/nodes/pod_mirror.h"

#include "tests/cli/nodes/node_registry_fixture.h"

namespace grapevine::nodes {
namespace {

class PodMirrorTest : public NodeRegistryFixture {
 protected:
  void SetUp() override {
    MakePod("a", "lab");
    ASSERT_TRUE(Sync().ok());
    ASSERT_EQ(PhaseOn(machine_, "a"), "Pending");
  }
};

TEST_F(PodMirrorTest, AStatusIsSentUntilTheRunHasIt) {
  EndOnMachine("a", 1);
  EXPECT_NE(mirror_.Report().pods(0).status_json(), "");  // this call is lost
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(run_, "a"), "Failed");
  EXPECT_EQ(mirror_.Report().pods(0).status_json(), "");
}

TEST_F(PodMirrorTest, ADeletedPodEndsInOrderAndThenGoesFromTheRun) {
  ASSERT_TRUE(run_.Delete(controller::kPods, "default", "a", {}).ok());
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(machine_, "a"), "deleted");
  EXPECT_EQ(PhaseOn(run_, "a"), "deleted");
  ASSERT_TRUE(machine_.Delete(controller::kPods, "default", "a", {.grace_period_seconds = 0}).ok());
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(run_, "a"), "gone");
}

TEST_F(PodMirrorTest, APodOfTheSameNameReplacesTheOldOne) {
  ASSERT_TRUE(run_.Delete(controller::kPods, "default", "a", {.grace_period_seconds = 0}).ok());
  MakePod("a", "lab");
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(controller::UidOf(*machine_.Get(controller::kPods, "default", "a")),
            controller::UidOf(*run_.Get(controller::kPods, "default", "a")));
}

TEST_F(PodMirrorTest, ALeavingMachineReportsNoFailureAndStartsNothing) {
  EndOnMachine("a", 143);
  mirror_.Leave();
  MakePod("b", "lab");
  ASSERT_TRUE(Sync().ok());
  EXPECT_EQ(PhaseOn(run_, "a"), "Pending");
  EXPECT_EQ(PhaseOn(machine_, "b"), "gone");
}

}  // namespace
}  // namespace grapevine::nodes
