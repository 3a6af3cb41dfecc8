#include "cli/nodes/node_registry.h"

#include "gmock/gmock.h"
#include "tests/cli/nodes/node_registry_fixture.h"

namespace grapevine::nodes {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using NodeRegistryTest = NodeRegistryFixture;

TEST_F(NodeRegistryTest, EachMachineIsAGroupWithANameOfItsOwn) {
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
  NodeRegistryOptions parts = OptionsFor(run_);
  parts.job.spec.algorithm = api::Algorithm::kApSgd;
  NodeRegistry star(parts);
  EXPECT_THAT(why(star, offer, silent), HasSubstr("with APSGD all machines must be reachable"));
  offer.set_reaches_workers(false);
  EXPECT_THAT(why(registry_, offer, absl::OkStatus()), HasSubstr("first machine's firewall"));
  offer.set_places(-1);
  EXPECT_THAT(why(registry_, offer, absl::OkStatus()), HasSubstr("--workers"));
  registry_.Tick("", "Succeeded");
  EXPECT_EQ(why(registry_, OfferOf("late"), absl::OkStatus()), "the run is over");
}

TEST_F(NodeRegistryTest, AMachineSeesAndReportsOnlyItsOwnPods) {
  Join("other");
  MakePod("theirs", "other");
  v1::State state;
  state.set_key(key_);
  v1::State::Pod& report = *state.add_pods();
  report.set_uid(controller::UidOf(*run_.Get(controller::kPods, "default", "theirs")));
  report.set_status_json(R"({"phase": "Failed"})");
  EXPECT_EQ(registry_.Sync(state)->pods_size(), 0);
  EXPECT_EQ(PhaseOn(run_, "theirs"), "Pending");
  state.set_key("a guess");
  EXPECT_TRUE(absl::IsNotFound(registry_.Sync(state).status()));
}

TEST_F(NodeRegistryTest, ASilentMachineIsLostWithItsPods) {
  MakePod("a", "lab");
  Pass(NodeRegistry::kHeartbeatTimeout - 1s);
  EXPECT_TRUE(Sync().ok());
  Pass(NodeRegistry::kHeartbeatTimeout);
  EXPECT_THAT(registry_.TakeNews(), Contains(HasSubstr("machine lab is lost")));
  EXPECT_EQ(PhaseOn(run_, "a"), "gone");
  EXPECT_TRUE(absl::IsNotFound(Sync()));
  MakePod("late", "lab");
  Pass(1s);
  EXPECT_EQ(PhaseOn(run_, "late"), "gone");
}

TEST_F(NodeRegistryTest, ASilentMachineThatMayHaveTheOnlyModelStays) {
  MakePod("a", "lab");
  members_ = {"a"};
  Pass(NodeRegistry::kMaxOutage - 1s);
  EXPECT_EQ(registry_.workers(), 2);
  Pass(1s);
  EXPECT_EQ(registry_.workers(), 0);
}

TEST_F(NodeRegistryTest, ItSaysWhyNoMachineCanBegin) {
  EXPECT_EQ(registry_.CanStartTraining(/*saved=*/true), "");
  own_workers_ = false;
  EXPECT_EQ(registry_.CanStartTraining(/*saved=*/false), "");
  EXPECT_THAT(registry_.CanStartTraining(/*saved=*/true), HasSubstr("sees the checkpoints"));
}

TEST_F(NodeRegistryTest, NobodyIsLostBecauseTheRunItselfHasPaused) {
  clock_.Advance(10 * NodeRegistry::kHeartbeatTimeout);
  Pass(1s);
  EXPECT_TRUE(Sync().ok());
}

TEST_F(NodeRegistryTest, AMachineWhoseWorkersKeepFailingIsSentAwayUnlessItIsAlone) {
  const auto fail = [&](const std::string& pod) {
    MakePod(pod, "lab");
    Sync().IgnoreError();
    EndOnMachine(pod, 1);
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
  EXPECT_EQ(PhaseOn(run_, "c"), "Failed") << "the job's own policy decides";
  own_workers_ = true;
  EXPECT_TRUE(may_fail());
  EXPECT_THAT(std::string(fail("d").message()), HasSubstr("exit status 1"));
  EXPECT_EQ(PhaseOn(run_, "c"), "gone");
}

TEST_F(NodeRegistryTest, AResumedRunHasTheMachineAndItsPods) {
  MakePod("a", "lab");
  ASSERT_TRUE(Sync().ok());
  local::ApiServer server;
  NodeRegistry resumed(OptionsFor(server));
  resumed.Restore(nlohmann::json::parse(registry_.Save().dump()));
  EndOnMachine("a", 0);
  ASSERT_TRUE(Sync(resumed).ok());
  EXPECT_EQ(PhaseOn(server, "a"), "Succeeded");
  EXPECT_THAT(resumed.TakeNews(), Contains("machine lab is back"));
}

}  // namespace
}  // namespace grapevine::nodes
