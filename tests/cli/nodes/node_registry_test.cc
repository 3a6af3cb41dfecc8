#include "cli/nodes/node_registry.h"

#include <random>

#include "base/printable.h"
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

TEST_F(NodeRegistryTest, TheWorkersOfAllNodesAreLimited) {
  v1::Offer offer = OfferOf("big");
  offer.set_places(NodeRegistry::kMaxWorkers);
  for (int i = 0; i < 9; ++i) ASSERT_TRUE(registry_.Join(offer, "10.0.0.2", {}).ok());
  EXPECT_EQ(registry_.Join(offer, "10.0.0.2", {}).status().message(),
            "the nodes must have at most 10000 workers together, got 10002");
}

TEST_F(NodeRegistryTest, APodThatHasEndedDoesNotRunAgain) {
  MakePod("a", "lab");
  ASSERT_TRUE(Sync().ok());
  EndOnNode("a", 1);
  v1::State late = mirror_.Report();
  late.set_key(key_);
  late.mutable_pods(0)->set_status_json(R"({"phase": "Running"})");
  ASSERT_TRUE(Sync().ok());
  EXPECT_TRUE(registry_.Sync(late).ok());
  EXPECT_EQ(PhaseOn(head_, "a"), "Failed");
}

// Makes messages that are mostly plausible, so that they get past the first checks.
class ArbitraryMessages {
 public:
  explicit ArbitraryMessages(uint32_t seed) : rng_(seed) {}

  size_t Below(size_t end) { return rng_() % end; }

  v1::Offer Offer() {
    v1::Offer offer;
    offer.set_name(Text());
    offer.set_places(static_cast<int32_t>(Below(5) == 0 ? rng_() : Below(4)));
    offer.set_probe_port(static_cast<uint32_t>(Below(5) == 0 ? rng_() : Below(65536)));
    offer.set_reaches_workers(Below(8) > 0);
    return offer;
  }

  std::string Status() {
    if (Below(20) == 0) return Text();
    const size_t kind = Below(5);
    nlohmann::json status = {{"phase", kind == 0 ? "Running" : kind == 1 ? "Succeeded" : "Failed"}};
    status["containerStatuses"][0]["state"]["terminated"] = {{"exitCode", kind == 1 ? 0 : 1},
                                                             {"message", Text()}};
    constexpr const char* kFields[] = {"/phase", "/conditions", "/containerStatuses", "/other",
                                       "/containerStatuses/0/state/terminated/exitCode"};
    const nlohmann::json values[] = {nullptr, -1, 1e300, Text(), nlohmann::json::array({1}),
                                     status};
    if (Below(4) == 0) status[nlohmann::json::json_pointer(kFields[Below(5)])] = values[Below(6)];
    std::string text = status.dump(-1, ' ', false, nlohmann::json::error_handler_t::ignore);
    if (Below(20) > 0) return text;
    return text.insert(1, "\"a\":" + std::string(30'000, '[') + std::string(30'000, ']') + ",");
  }

 private:
  std::string Text() {
    constexpr const char* kParts[] = {"lab", "local", "../", "-",    ".",        "\n",
                                      "\r",  "\"",    "ü",   "\xff", "\xc2\x9b", "\x1b[2J"};
    std::string text;
    for (size_t i = Below(10) == 0 ? 500 : Below(5); i > 0; --i) text += kParts[Below(12)];
    return text;
  }

  std::mt19937 rng_;
};

TEST_F(NodeRegistryTest, ArbitraryOffersAndStatesLeaveItConsistent) {
  MakePod("own", kHeadNode);
  MakePod("other", "lab");
  int statuses_taken = 0;
  int nodes_removed = 0;
  for (uint32_t seed = 0; seed < 300; ++seed) {
    SCOPED_TRACE(seed);
    ArbitraryMessages any(seed);
    const v1::Offer offer = any.Offer();
    const auto welcome = registry_.Join(offer, "10.0.0.3", absl::OkStatus());
    if (!welcome.ok()) continue;
    ASSERT_LE(offer.probe_port(), 65535);
    ASSERT_EQ(registry_.workers(), 2 + offer.places());
    ASSERT_THAT(welcome->name(), ::testing::MatchesRegex("[a-z0-9][-a-z0-9]{0,24}"));
    for (const char* pod : {"a", "b", "c", "d"}) MakePod(pod, welcome->name());
    const nlohmann::json pods = head_.List(controller::kPods, "default", {})->at("items");
    v1::State state;
    state.set_key(welcome->key());
    absl::Status status = registry_.Sync(state).status();
    for (int call = 0; call < 4 && status.ok(); ++call) {
      state.clear_pods();
      for (size_t i = any.Below(5); i > 0; --i) {
        v1::State::Pod& report = *state.add_pods();
        report.set_uid(controller::UidOf(pods[any.Below(pods.size())]));
        report.set_status_json(any.Status());
      }
      const auto orders = registry_.Sync(state);
      status = orders.status();
      ASSERT_TRUE(status.ok() || absl::IsFailedPrecondition(status)) << status;
      ASSERT_LT(registry_.Save().dump().size(), 50'000);
      statuses_taken += PhaseOn(head_, "a") == "Failed";
    }
    nodes_removed += !status.ok();
    state.set_gone(true);
    ASSERT_EQ(registry_.Sync(state).ok(), status.ok());
    ASSERT_EQ(registry_.workers(), 2);
    ASSERT_EQ(head_.List(controller::kPods, "default", {})->at("items").size(), 2);
    ASSERT_EQ(PhaseOn(head_, "own") + PhaseOn(head_, "other"), "PendingPending");
    for (const output::Message& message : registry_.TakeMessages()) {
      const std::string line = message.Line(output::Style::kPlain);
      ASSERT_EQ(Printable(line), line);
    }
  }
  EXPECT_GT(statuses_taken, 20);
  EXPECT_GT(nodes_removed, 20);
}

}  // namespace
}  // namespace grapevine::nodes
