#include "cli/nodes/node_registry.h"

#include "gmock/gmock.h"
#include "tests/cli/nodes/node_registry_fixture.h"

namespace grapevine::nodes {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using NodeRegistryTest = NodeRegistryFixture;

TEST_F(NodeRegistryTest, EachNodeIsAGroupWithANameOfItsOwn) {
  EXPECT_EQ(Join("LAB.example.org").name(), "lab-2");
  EXPECT_EQ(Join(kHeadNode).name(), "local-2");
  EXPECT_EQ(Join("\x1b_").name(), "machine");
  api::TrainingJobSpec spec;
  registry_.AddGroups(spec);
  ASSERT_EQ(spec.worker_groups.size(), 4);
  for (const api::WorkerGroup& group : spec.worker_groups) {
    EXPECT_EQ(group.pod_template["spec"]["nodeName"], group.name);
  }
  EXPECT_EQ(api::AllReplicas(spec), 1 + registry_.workers());
}

TEST_F(NodeRegistryTest, RefusalsSayWhatToChange) {
  const auto why = [](NodeRegistry& registry, const v1::Offer& offer,
                      const absl::Status& reachable) {
    return std::string(registry.Join(offer, "10.0.0.2", reachable).status().message());
  };
  const absl::Status silent = absl::DeadlineExceededError("no answer");
  v1::Offer offer = OfferOf("home");
  EXPECT_FALSE(registry_.Join(offer, "10.0.0.2", silent)->reachable());
  NodeRegistryOptions options = OptionsFor(head_);
  options.job.spec.algorithm = api::Algorithm::kApSgd;
  NodeRegistry star(options);
  EXPECT_THAT(why(star, offer, silent), HasSubstr("with APSGD all nodes must be reachable"));
  offer.set_reaches_workers(false);
  EXPECT_THAT(why(registry_, offer, absl::OkStatus()), HasSubstr("head's firewall"));
  offer.set_places(-1);
  EXPECT_THAT(why(registry_, offer, absl::OkStatus()), HasSubstr("--workers"));
  registry_.Finish(files::JobResult::kSucceeded);
  EXPECT_EQ(why(registry_, OfferOf("late"), absl::OkStatus()), "the job has finished");
}

TEST_F(NodeRegistryTest, ANodeSeesAndReportsOnlyItsOwnPods) {
  Join("other");
  MakePod("theirs", "other");
  v1::State state;
  state.set_key(key_);
  v1::State::Pod& report = *state.add_pods();
  report.set_uid(controller::UidOf(*head_.Get(controller::kPods, "default", "theirs")));
  report.set_status_json(R"({"phase": "Failed"})");
  EXPECT_EQ(registry_.Sync(state)->pods_size(), 0);
  EXPECT_EQ(PhaseOn(head_, "theirs"), "Pending");
  state.set_key("a guess");
  EXPECT_TRUE(absl::IsNotFound(registry_.Sync(state).status()));
}

TEST_F(NodeRegistryTest, ASilentNodeIsLostWithItsPods) {
  MakePod("a", "lab");
  Pass(NodeRegistry::kHeartbeatTimeout - 1s);
  EXPECT_TRUE(Sync().ok());
  Pass(NodeRegistry::kHeartbeatTimeout);
  EXPECT_THAT(TakeLines(registry_), Contains(HasSubstr("machine lab is lost")));
  EXPECT_EQ(PhaseOn(head_, "a"), "gone");
  EXPECT_TRUE(absl::IsNotFound(Sync()));
  MakePod("late", "lab");
  Pass(1s);
  EXPECT_EQ(PhaseOn(head_, "late"), "gone");
}

TEST_F(NodeRegistryTest, ASilentNodeThatMayHaveTheOnlyModelStays) {
  MakePod("a", "lab");
  members_ = {"a"};
  Pass(NodeRegistry::kMaxOutage - 1s);
  EXPECT_EQ(registry_.workers(), 2);
  Pass(1s);
  EXPECT_EQ(registry_.workers(), 0);
}

TEST_F(NodeRegistryTest, ResumingNeedsAWorkerThatSharesTheCheckpointFolder) {
  EXPECT_FALSE(registry_.BlocksStart(/*has_checkpoint=*/true));
  own_workers_ = false;
  EXPECT_FALSE(registry_.BlocksStart(/*has_checkpoint=*/false));
  EXPECT_TRUE(registry_.BlocksStart(/*has_checkpoint=*/true));
}

TEST_F(NodeRegistryTest, SendsProgressAndResultInBothForms) {
  v1::State state;
  state.set_key(key_);
  registry_.Tick({.text = "epoch 1", .plain = "data epoch 1"}, "job-0-0");
  const v1::Orders running = registry_.Sync(state).value();
  EXPECT_EQ(running.progress(), "data epoch 1");
  EXPECT_EQ(running.terminal_progress(), "epoch 1");
  EXPECT_EQ(running.chief(), "job-0-0");
  EXPECT_EQ(running.result(), v1::Orders::RESULT_UNSPECIFIED);
  EXPECT_EQ(running.ending(), "");
  const auto finish = [&](files::JobResult result) {
    registry_.Finish(result);
    const v1::Orders orders = registry_.Sync(state).value();
    return v1::Orders::Result_Name(orders.result()) + " " + orders.ending();
  };
  EXPECT_EQ(finish(files::JobResult::kSucceeded), "SUCCEEDED Succeeded");
  EXPECT_EQ(finish(files::JobResult::kFailed), "FAILED Failed");
  EXPECT_EQ(finish(files::JobResult::kStopped), "STOPPED Stopped");
}

TEST_F(NodeRegistryTest, SavesTheReleasedKeys) {
  EXPECT_EQ(registry_.Save().at(key_).dump(),
            R"({"name":"lab","places":2,"pods":[],"reachable":true,"saves":false})");
}

TEST_F(NodeRegistryTest, NobodyIsLostBecauseTheHeadItselfHasPaused) {
  clock_.Advance(10 * NodeRegistry::kHeartbeatTimeout);
  Pass(1s);
  EXPECT_TRUE(Sync().ok());
}

TEST_F(NodeRegistryTest, ANodeWhoseWorkersKeepFailingIsRemovedUnlessItIsAlone) {
  const auto fail = [&](const std::string& pod) {
    MakePod(pod, "lab");
    Sync().IgnoreError();
    EndOnNode(pod, 1);
    return Sync();
  };
  const auto may_fail = [&] {
    api::TrainingJobSpec spec;
    registry_.AddGroups(spec);
    return spec.worker_groups.at(0).may_fail;
  };
  own_workers_ = false;
  EXPECT_FALSE(may_fail());
  for (const char* pod : {"a", "b", "c"}) EXPECT_TRUE(fail(pod).ok());
  EXPECT_EQ(PhaseOn(head_, "c"), "Failed") << "the job's own policy decides";
  own_workers_ = true;
  EXPECT_TRUE(may_fail());
  EXPECT_THAT(std::string(fail("d").message()), HasSubstr("exit status 1"));
  EXPECT_EQ(PhaseOn(head_, "c"), "gone");
}

TEST_F(NodeRegistryTest, AResumedHeadHasTheNodeAndItsPods) {
  MakePod("a", "lab");
  ASSERT_TRUE(Sync().ok());
  local::ApiServer server;
  NodeRegistry resumed(OptionsFor(server));
  resumed.Restore(nlohmann::json::parse(registry_.Save().dump()));
  EndOnNode("a", 0);
  ASSERT_TRUE(Sync(resumed).ok());
  EXPECT_EQ(PhaseOn(server, "a"), "Succeeded");
  EXPECT_THAT(TakeLines(resumed), Contains("machine lab is back"));
}

}  // namespace
}  // namespace grapevine::nodes
