#include "operator/training_job/training_job_reconciler.h"

#include <algorithm>
#include <atomic>
#include <functional>
#include <set>
#include <thread>
#include <utility>

#include "api/labels.h"
#include "api/protocol.h"
#include "api/validation.h"
#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/apply.h"
#include "operator/training_job/view_reconciler.h"
#include "tests/manual_clock.h"
#include "tests/operator/controller/forwarding_client.h"

namespace grapevine::training_job {
namespace {

using ::testing::SizeIs;

// The server, but for writes that it is told to refuse.
class RefusingClient final : public controller::ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  absl::StatusOr<nlohmann::json> Create(const controller::Resource& resource,
                                        const nlohmann::json& object) override {
    if (resource == kPods) ++tries;
    if (resource == kPods && !refuses_pods.ok() &&
        !object["metadata"]["labels"].contains(api::kWorkerGroupLabel)) {
      return refuses_pods;
    }
    return ForwardingClient::Create(resource, object);
  }
  absl::StatusOr<nlohmann::json> UpdateStatus(const controller::Resource& resource,
                                              const nlohmann::json& object) override {
    if (resource == refused) return absl::UnavailableError("not now");
    if (on_status) std::exchange(on_status, nullptr)();
    return ForwardingClient::UpdateStatus(resource, object);
  }

  absl::StatusOr<nlohmann::json> Patch(const controller::Resource& resource,
                                       std::string_view name_space, std::string_view name,
                                       const nlohmann::json& patch) override {
    auto patched = ForwardingClient::Patch(resource, name_space, name, patch);
    if (on_patched) on_patched();
    return patched;
  }

  std::function<void()> on_patched;
  std::function<void()> on_status;  // at the next one only
  controller::Resource refused;     // its status
  absl::Status refuses_pods;        // of spec.workers: why, unless Ok
  std::atomic<int> tries = 0;       // to make a pod; from several threads
};

class KeepingSink final : public coordinator::Sink {
 public:
  bool Send(const coordinator::HubMessage& message) override {
    if (message.has_spec_changed()) specs.push_back(message.spec_changed().spec_json());
    if (message.has_start()) start = message.start().from();
    if (message.has_view()) epochs.push_back(message.view().epoch());
    if (message.has_lease()) leases.push_back(message.lease());
    finish |= message.has_finish();
    return true;
  }
  void Close() override {}

  std::vector<std::string> specs;
  topology::v1::Start::From start{};  // the last one
  std::vector<uint64_t> epochs;       // of all members' views
  std::vector<topology::v1::Lease> leases;
  bool finish = false;
};

// The reconciler over the in-memory API server, with caches that are filled by hand: what it must
// do while they are behind is the point.
class ReconcilerTest : public ::testing::Test {
 protected:
  ReconcilerTest() : coordinator_(clock_, [](const coordinator::JobKey&) {}) {
    api::TrainingJob job;
    job.metadata.name = "digits";
    job.metadata.uid = "u1";
    job.spec.workers.replicas = 3;
    job.spec.workers.max_replicas = 8;
    job.spec.workers.pod_template = {
        {"spec", {{"containers", {{{"name", "w"}, {"command", {"true"}}}}}}}};
    nlohmann::json object = api::ToJson(job);
    EXPECT_TRUE(server_.Create(kTrainingJobs, object).ok());
    Refresh();
    Restart();
  }

  void Restart() {
    reconciler_ = std::make_unique<TrainingJobReconciler>(
        ReconcilerParts{
            .client = &client_,
            .jobs = &jobs_,
            .pods = &pods_,
            .graphs = &graphs_,
            .coordinator = &coordinator_,
            .clock = &clock_,
            .wall = [] { return api::WallTime(std::chrono::seconds(1'700'000'000)); },
            .on_event = [this](auto&, const JobEvent& event) { events_.push_back(event.reason); }},
        WorkerLaunch{.coordinator_address = "hub:1"});
  }

  std::vector<nlohmann::json> ListOf(const controller::Resource& resource) {
    auto list = server_.List(resource, "", {});
    EXPECT_TRUE(list.ok());
    return (*list)["items"].get<std::vector<nlohmann::json>>();
  }
  void Refresh() {
    jobs_.Replace(ListOf(kTrainingJobs));
    pods_.Replace(ListOf(kPods));
    graphs_.Replace(ListOf(kCommunicationGraphs));
  }
  // The worker of `pod` registers and is ready for whatever it is told; the roster then has it.
  coordinator::SessionId Join(const std::string& pod) { return Join(pod, *reconciler_); }
  coordinator::SessionId Join(const std::string& pod, controller::Reconciler& by) {
    coordinator::WorkerMessage message;
    message.mutable_register_()->set_protocol(api::kProtocol);
    message.mutable_register_()->set_namespace_("default");
    message.mutable_register_()->set_job("digits");
    message.mutable_register_()->set_pod(pod);
    message.mutable_register_()->set_address(pod + ":1");
    const coordinator::SessionId session = coordinator_.Connect(sink_);
    coordinator_.OnMessage(session, message);
    message.mutable_built()->set_samples(100);
    coordinator_.OnMessage(session, message);
    (void)by.Reconcile(job_);
    message.mutable_ready()->set_from(sink_->start);
    coordinator_.OnMessage(session, message);
    clock_.Advance(membership::kJoinBatch);
    return session;
  }
  // It is gone, and the cache shows it.
  void Delete(const std::string& pod) {
    EXPECT_TRUE(server_.Delete(kPods, "default", pod, {.grace_period_seconds = 0}).ok());
    pods_.Replace(ListOf(kPods));
  }
  absl::Status Reconcile() { return reconciler_->Reconcile(job_).status(); }
  coordinator::Snapshot Members() { return coordinator_.Observe({"default", "digits"}); }

  const controller::Request job_{"default", "digits"};
  ManualClock clock_;
  local::ApiServer server_;
  RefusingClient client_{server_};
  controller::ObjectStore jobs_, graphs_;
  controller::ObjectStore pods_{api::kJobNameLabel};
  coordinator::Coordinator coordinator_;
  std::vector<std::string> events_;
  const std::shared_ptr<KeepingSink> sink_ = std::make_shared<KeepingSink>();
  std::unique_ptr<TrainingJobReconciler> reconciler_;
};

TEST_F(ReconcilerTest, MakesThePodsOnceHoweverStaleItsCachesAre) {
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), SizeIs(3));
  // The status is stale too, and its write is refused or unnecessary; the pods stay what they are.
  (void)Reconcile();
  EXPECT_THAT(ListOf(kPods), SizeIs(3));
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), SizeIs(3));
}

TEST_F(ReconcilerTest, AKillBetweenAnyTwoCallsMakesNoSecondPod) {
  ASSERT_TRUE(Reconcile().ok());
  Restart();  // knows nothing of what it has made, and its cache shows nothing
  (void)Reconcile();
  EXPECT_THAT(ListOf(kPods), SizeIs(3));
}

TEST_F(ReconcilerTest, AGroupGetsItsPodsOnceThoughAQuotaRefusesTheOthers) {
  const auto patch = R"({"spec": {"workerGroups": [{"name": "large", "replicas": 2}]}})"_json;
  ASSERT_TRUE(server_.Patch(kTrainingJobs, "default", "digits", patch).ok());
  Refresh();
  client_.refuses_pods = absl::ResourceExhaustedError("exceeded quota");
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), SizeIs(2));
  client_.tries = 0;
  (void)Reconcile();
  EXPECT_EQ(client_.tries, 0) << "the cache does not show them yet, and the others wait";

  client_.refuses_pods = absl::OkStatus();
  for (int restarts = 0; restarts < 2; ++restarts) {
    Restart();
    (void)Reconcile();
    EXPECT_THAT(ListOf(kPods), SizeIs(5));
    Refresh();
  }
}

TEST_F(ReconcilerTest, ViewsDoNotWaitForAWrite) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  Join("digits-0-0");
  Refresh();
  client_.on_status = [&] {
    EXPECT_EQ(Members().graph->size(), 1u);
    Delete("digits-0-0");
    EXPECT_TRUE(reconciler_->views().Reconcile(job_).ok());
    EXPECT_EQ(Members().graph->size(), 0u);
  };
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_FALSE(client_.on_status) << "nothing was written";
  EXPECT_EQ(std::ranges::count(events_, "MemberLeft"), 1);
  Refresh();
  clock_.Advance(2s);
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_EQ(std::ranges::count(events_, "MemberLeft"), 1) << "reported once";
  const auto graph = server_.Get(kCommunicationGraphs, "default", "digits");
  EXPECT_THAT((*graph)["status"]["members"], SizeIs(0)) << "written by the next reconcile";
}

TEST_F(ReconcilerTest, ALeaveAndAJoinDuringAWriteGetTheNextTwoEpochs) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  Join("digits-0-0");
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  Join("digits-1-0");
  Refresh();
  client_.on_status = [&] {
    EXPECT_EQ(Members().epoch, 2u);
    Delete("digits-0-0");
    Join("digits-2-0", reconciler_->views());
    EXPECT_EQ(Members().epoch, 3u) << "the leave did not wait for the join";
    EXPECT_TRUE(reconciler_->views().Reconcile(job_).ok());
  };
  ASSERT_TRUE(Reconcile().ok());
  for (int i = 0; i < 2; ++i) {
    Refresh();
    clock_.Advance(1s);
    ASSERT_TRUE(Reconcile().ok());
    ASSERT_TRUE(reconciler_->views().Reconcile(job_).ok());
  }
  EXPECT_EQ(Members().epoch, 4u);
  EXPECT_EQ(Members().graph->size(), 2u);
  EXPECT_TRUE(std::ranges::is_sorted(sink_->epochs));
  EXPECT_EQ(std::set(sink_->epochs.begin(), sink_->epochs.end()), (std::set<uint64_t>{1, 2, 3, 4}));
  const auto graph = server_.Get(kCommunicationGraphs, "default", "digits");
  EXPECT_EQ((*graph)["status"]["epoch"], 4);
}

TEST_F(ReconcilerTest, TwoDecisionsAtOncePublishAGraphOnce) {
  ASSERT_TRUE(Reconcile().ok());
  uint64_t epoch = 0;
  const auto both = [&] {
    std::jthread other([&] { EXPECT_TRUE(reconciler_->views().Reconcile(job_).ok()); });
    (void)Reconcile();  // its caches may be behind
  };
  for (int i = 0; i < 20; ++i) {
    Refresh();
    const std::string pod = controller::KeyOf(ListOf(kPods)[0]).name;
    Join(pod);
    both();
    EXPECT_EQ(Members().epoch, ++epoch);
    Delete(pod);
    both();
    EXPECT_EQ(Members().epoch, ++epoch);
  }
}

TEST_F(ReconcilerTest, AStrangersPodUnderOurNameIsNotTakenOver) {
  ASSERT_TRUE(server_
                  .Create(kPods, {{"apiVersion", "v1"},
                                  {"kind", "Pod"},
                                  {"metadata", {{"name", "digits-0-0"}, {"namespace", "default"}}}})
                  .ok());
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_TRUE(controller::ControllerUidOf(ListOf(kPods)[0]).empty());
  EXPECT_THAT(ListOf(kPods), SizeIs(3)) << "it stops no other";
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), SizeIs(4));
  EXPECT_TRUE(server_.Get(kPods, "default", "digits-0-1").ok()) << "its slot's, by the next name";
  EXPECT_EQ(std::ranges::count(events_, "NameTaken"), 1);
}

TEST_F(ReconcilerTest, ATakenNameIsToldOfOnceTheStatusCanBeWritten) {
  ASSERT_TRUE(server_
                  .Create(kPods, {{"apiVersion", "v1"},
                                  {"kind", "Pod"},
                                  {"metadata", {{"name", "digits-0-0"}, {"namespace", "default"}}}})
                  .ok());
  client_.refused = kTrainingJobs;
  EXPECT_FALSE(Reconcile().ok());
  EXPECT_EQ(std::ranges::count(events_, "NameTaken"), 0);
  client_.refused = {};
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_EQ(std::ranges::count(events_, "NameTaken"), 1);
}

TEST_F(ReconcilerTest, ANameThatAnEarlierJobsPodStillHasIsWaitedForWithoutAlarm) {
  const nlohmann::json pod = {{"metadata", {{"name", "digits-0-0"}, {"namespace", "default"}}},
                              {"spec", {{"nodeName", "n"}}}};
  ASSERT_TRUE(server_.Create(kPods, pod).ok());
  ASSERT_TRUE(server_.Delete(kPods, "default", "digits-0-0", {}).ok());
  const auto result = reconciler_->Reconcile({"default", "digits"});
  ASSERT_TRUE(result.ok()) << result.status();
  EXPECT_THAT(ListOf(kPods), SizeIs(3)) << "it stops no other";
  EXPECT_THAT(events_, ::testing::Not(::testing::Contains("PodRefused")));
  ASSERT_TRUE(result->requeue_after);
  EXPECT_LE(*result->requeue_after, 1s);
  (void)Reconcile();
  EXPECT_EQ(std::ranges::count(events_, "NameTaken"), 1) << "told once";

  ASSERT_TRUE(server_.Delete(kPods, "default", "digits-0-0", {.grace_period_seconds = 0}).ok());
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), SizeIs(3));
}

TEST_F(ReconcilerTest, APodThatTheCacheShowsWhileItIsAdoptedIsCountedOnce) {
  ASSERT_TRUE(Reconcile().ok());
  for (nlohmann::json pod : ListOf(kPods)) {
    if (controller::KeyOf(pod).name == "digits-0-0") continue;
    pod["metadata"].erase("ownerReferences");
    ASSERT_TRUE(server_.Update(kPods, pod).ok());
  }
  Refresh();
  client_.on_patched = [this] { Refresh(); };
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), SizeIs(3));
  EXPECT_THAT(events_, ::testing::Not(::testing::Contains("PodsDeleted")));
  EXPECT_THAT(events_, ::testing::Contains("PodAdopted"));
}

TEST_F(ReconcilerTest, ScaleInDeletesAsManyAsAskedWhileTheCacheIsBehind) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  nlohmann::json job = *jobs_.Get({"default", "digits"});
  job["spec"]["workers"]["replicas"] = 2;
  ASSERT_TRUE(server_.Update(kTrainingJobs, job).ok());
  jobs_.Replace(ListOf(kTrainingJobs));
  ASSERT_TRUE(Reconcile().ok());
  for (int i = 0; i < 3; ++i) (void)Reconcile();
  EXPECT_THAT(ListOf(kPods), SizeIs(2));
}

TEST_F(ReconcilerTest, WorkersAreToldOfWhatConcernsThemAlone) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  Join("digits-0-0");
  const auto set = [&](const char* field, const nlohmann::json& value) {
    Refresh();
    nlohmann::json job = *jobs_.Get({"default", "digits"});
    job["spec"][nlohmann::json::json_pointer(field)] = value;
    ASSERT_TRUE(server_.Update(kTrainingJobs, job).ok());
    Refresh();
    ASSERT_TRUE(Reconcile().ok());
  };
  set("/workers/replicas", 4);
  set("/checkpoint/everySeconds", 7);
  set("/activeDeadlineSeconds", 1000);
  EXPECT_THAT(sink_->specs, SizeIs(0));
  set("/exchange/encoding", "Int8");
  ASSERT_THAT(sink_->specs, SizeIs(1));
  const auto spec = api::TrainingJobSpecFromJson(nlohmann::json::parse(sink_->specs[0]));
  ASSERT_TRUE(spec.ok()) << spec.status();
  EXPECT_EQ(spec->exchange.encoding, api::Encoding::kInt8);
  set("/checkpoint/keep", 9);
  EXPECT_THAT(sink_->specs, SizeIs(2));
  set("/training/maxGradientNorm", "None");
  ASSERT_THAT(sink_->specs, SizeIs(3));
  EXPECT_THAT(sink_->specs[2], ::testing::HasSubstr(R"("maxGradientNorm":"None")"));
}

TEST_F(ReconcilerTest, WritesStatusOnceAndSpeaksAfterwards) {
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(events_, ::testing::ElementsAre("PodsCreated"));
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  const std::string version = controller::ResourceVersionOf(*jobs_.Get({"default", "digits"}));
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  EXPECT_EQ(controller::ResourceVersionOf(*jobs_.Get({"default", "digits"})), version);
  EXPECT_THAT(events_, SizeIs(2));
}

TEST_F(ReconcilerTest, BytesSentAddToAnEarlierLeadersAndCauseNoWrite) {
  nlohmann::json job = ListOf(kTrainingJobs)[0];
  job["status"]["bytesSent"] = 1000;
  ASSERT_TRUE(server_.UpdateStatus(kTrainingJobs, job).ok());
  const auto settle = [&] {
    for (int round = 0; round < 3; ++round) {
      Refresh();
      EXPECT_TRUE(Reconcile().ok());
    }
    return ListOf(kTrainingJobs)[0];
  };
  settle();
  const coordinator::SessionId session = Join("digits-0-0");
  job = settle();
  clock_.Advance(3s);
  coordinator::WorkerMessage message;
  message.mutable_report()->set_bytes_sent(234);
  coordinator_.OnMessage(session, message);
  EXPECT_EQ(settle(), job);
  const nlohmann::json scaled = {{"spec", {{"workers", {{"replicas", 4}}}}}};
  ASSERT_TRUE(server_.Patch(kTrainingJobs, "default", "digits", scaled).ok());
  EXPECT_EQ(settle()["status"]["bytesSent"], 1234);
}

TEST_F(ReconcilerTest, AGraphThatCouldNotBeWrittenIsWrittenLater) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  Join("digits-0-0");
  client_.refused = kCommunicationGraphs;
  EXPECT_TRUE(absl::IsUnavailable(Reconcile()));
  ASSERT_EQ(coordinator_.Observe({"default", "digits"}).epoch, 1u);
  client_.refused = {};
  Refresh();
  EXPECT_TRUE(Reconcile().ok());
  ASSERT_THAT(ListOf(kCommunicationGraphs), SizeIs(1));
  EXPECT_EQ(ListOf(kCommunicationGraphs)[0]["status"]["epoch"], 1);
}

TEST_F(ReconcilerTest, MembersFinishAsSoonAsAllIsTrainedOn) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  const coordinator::SessionId session = Join("digits-0-0");
  Refresh();
  ASSERT_TRUE(Reconcile().ok());  // writes the graph, and the clock stands still from here on
  Refresh();
  for (size_t i = 0; i < sink_->leases.size(); ++i) {  // each report brings another
    const topology::v1::Lease lease = sink_->leases[i];
    coordinator::WorkerMessage message;
    topology::v1::LeaseProgress& progress = *message.mutable_report()->add_leases();
    progress.set_lease(lease.lease());
    for (const topology::v1::BatchRange& range : lease.ranges()) {
      progress.set_batches_done(progress.batches_done() + range.end_batch() - range.first_batch());
    }
    coordinator_.OnMessage(session, message);
  }
  ASSERT_TRUE(coordinator_.Observe({"default", "digits"}).samples_used_up);
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_TRUE(sink_->finish);
}

// Also where its members are all gone, and where it told of more than it could write. It sets apart
// what it may give before it gives any.
TEST_F(ReconcilerTest, ANewLeaderRepeatsNoEpochAndNoIdOfAnEarlierOne) {
  api::CommunicationGraph graph{.epoch = 7, .last_member = 9, .spectral_gap = 1};
  const auto job = api::TrainingJobFromJson(ListOf(kTrainingJobs)[0]);
  ASSERT_TRUE(job.ok());
  ASSERT_TRUE(WriteGraph(server_, *job, graph, nullptr).ok());
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_EQ(ListOf(kCommunicationGraphs)[0]["status"]["lastEpoch"], 107);
  EXPECT_EQ(ListOf(kCommunicationGraphs)[0]["status"]["lastMember"], 109);
  Refresh();
  Join("digits-0-0");
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  const coordinator::Snapshot coordinator = coordinator_.Observe({"default", "digits"});
  EXPECT_EQ(coordinator.epoch, 108u);
  ASSERT_THAT(coordinator.registrants, SizeIs(1));
  EXPECT_EQ(coordinator.registrants[0].rules.id, 110u);
}

TEST_F(ReconcilerTest, AGraphThatAnEarlierJobOfThisNameLeftIsNotThisJobs) {
  api::CommunicationGraph earlier{.epoch = 7, .spectral_gap = 1};
  earlier.metadata.name = "digits";
  earlier.metadata.name_space = "default";
  ASSERT_TRUE(server_.Create(kCommunicationGraphs, api::ToJson(earlier)).ok());
  Refresh();
  EXPECT_TRUE(absl::IsAborted(Reconcile()));
  EXPECT_THAT(ListOf(kCommunicationGraphs), SizeIs(0)) << "nobody else collects it";
  EXPECT_TRUE(Reconcile().ok());
  EXPECT_EQ(ListOf(kCommunicationGraphs)[0]["status"]["epoch"], 0);
}

TEST_F(ReconcilerTest, AJobThatIsGoneIsForgotten) {
  ASSERT_TRUE(Reconcile().ok());
  ASSERT_TRUE(coordinator_.Observe({"default", "digits"}).known);
  ASSERT_TRUE(server_.Delete(kTrainingJobs, "default", "digits", {}).ok());
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_FALSE(coordinator_.Observe({"default", "digits"}).known);
}

TEST_F(ReconcilerTest, PodsThatTheServerRefusesAreToldAndTriedAgainWithoutHaste) {
  for (const absl::Status& why :
       {absl::InvalidArgumentError("spec.containers[0].image: Required value"),
        absl::PermissionDeniedError("violates PodSecurity")}) {
    client_.refuses_pods = why;
    events_.clear();
    Restart();
    const auto result = reconciler_->Reconcile({"default", "digits"});
    ASSERT_TRUE(result.ok()) << result.status();
    ASSERT_TRUE(result->requeue_after);
    EXPECT_LE(*result->requeue_after, 30s);
    EXPECT_THAT(events_, ::testing::Contains("PodRefused"));
    const int tries = client_.tries;
    for (int i = 0; i < 14; ++i) {  // other events of the job come meanwhile
      clock_.Advance(2s);
      Refresh();
      ASSERT_TRUE(Reconcile().ok());
    }
    EXPECT_EQ(client_.tries, tries) << "it asks again before its pause is over";
    EXPECT_THAT(
        ListOf(kTrainingJobs)[0]["status"].dump(),
        ::testing::HasSubstr("pods are refused: " + std::string(why.message()).substr(0, 9)));
  }
  client_.refuses_pods = absl::OkStatus();
  clock_.Advance(2s);
  Refresh();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_THAT(ListOf(kPods), ::testing::SizeIs(3));
}

TEST_F(ReconcilerTest, AnInvalidJobOfAnotherControllerIsNotTouched) {
  nlohmann::json job = ListOf(kTrainingJobs)[0];
  job["spec"]["managedBy"] = "other.example/controller";
  job["spec"]["training"]["epochs"] = 0;
  ASSERT_TRUE(server_.Update(kTrainingJobs, job).ok());
  Refresh();
  const std::string version = ListOf(kTrainingJobs)[0]["metadata"]["resourceVersion"];
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_EQ(ListOf(kTrainingJobs)[0]["metadata"]["resourceVersion"], version);
}

TEST_F(ReconcilerTest, AnInvalidJobFailsWithAllThatIsWrongAndWithoutPods) {
  ASSERT_TRUE(Reconcile().ok());
  Refresh();
  ASSERT_FALSE(ListOf(kPods).empty());
  nlohmann::json job = ListOf(kTrainingJobs)[0];
  job["spec"]["training"]["epochs"] = 0;
  job["spec"]["workers"]["replicas"] = -1;
  ASSERT_TRUE(server_.Update(kTrainingJobs, job).ok());
  Refresh();
  events_.clear();
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_TRUE(ListOf(kPods).empty());
  const api::TrainingJobStatus status = api::StatusFromJson(ListOf(kTrainingJobs)[0]["status"]);
  const api::Condition* failed = api::FindCondition(status.conditions, api::kFailed);
  ASSERT_NE(failed, nullptr);
  EXPECT_EQ(failed->status, "True");
  EXPECT_EQ(failed->reason, "InvalidSpec");
  const int64_t generation = api::MetadataOf(ListOf(kTrainingJobs)[0]).generation;
  EXPECT_GT(generation, 1);
  EXPECT_EQ(failed->observed_generation, generation);
  EXPECT_EQ(status.observed_generation, generation);
  EXPECT_THAT(failed->message, ::testing::AllOf(::testing::HasSubstr("spec.training.epochs"),
                                                ::testing::HasSubstr("spec.workers.replicas")));
  EXPECT_THAT(events_, ::testing::ElementsAre("InvalidSpec"));

  Refresh();
  const std::string version = ListOf(kTrainingJobs)[0]["metadata"]["resourceVersion"];
  ASSERT_TRUE(Reconcile().ok());
  EXPECT_EQ(ListOf(kTrainingJobs)[0]["metadata"]["resourceVersion"], version);
  EXPECT_THAT(events_, ::testing::SizeIs(1));
}

}  // namespace
}  // namespace grapevine::training_job
