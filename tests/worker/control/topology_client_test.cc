#include "worker/control/topology_client.h"

#include <algorithm>
#include <atomic>
#include <future>
#include <memory>
#include <thread>

#include "base/log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/coordinator/coordinator.h"
#include "operator/graph/planner.h"
#include "operator/grpc/topology_service.h"
#include "tests/worker/control/recording_parts.h"
#include "tests/worker/control/relay.h"

namespace grapevine::control {
namespace {

using coordinator::RegistrantView;
using ::testing::Contains;
using ::testing::Not;

constexpr Duration kPatience = 60s;
const coordinator::JobKey kJob{"default", "digits"};

// Does at once what it is asked, and lets others wait for it. The notes are thread-safe, the rest
// lives on the control thread.
class WillingParts final : public RecordingParts {
 public:
  void Build(const proto::Assign& assign) override {
    RecordingParts::Build(assign);
    client->Post([this, uid = assign.job_uid()](Session& session) {
      if (!unfit.empty()) return session.OnUnfit(uid, "InvalidDataset", unfit);
      proto::Built built;
      built.set_layout_hash(layout_hash);
      built.set_samples(100);
      session.OnBuilt(uid, built);
    });
  }
  void Begin(const proto::Start& start) override {
    RecordingParts::Begin(start);
    client->Post([](Session& session) { session.OnStarted(absl::OkStatus(), 0); });
  }

  // Once `note` was noted `times` times.
  bool WaitFor(const std::string& note, int times = 1) {
    const RealClock clock;
    const Time deadline = clock.Now() + kPatience;
    MutexLock lock(mutex_);
    while (std::ranges::count(notes_, note) < times) {
      if (clock.Now() >= deadline) return false;
      noted_.WaitUntil(mutex_, deadline);
    }
    return true;
  }
  std::vector<std::string> notes() {
    MutexLock lock(mutex_);
    return notes_;
  }

  TopologyClient* client = nullptr;
  uint64_t layout_hash = 1;
  std::string unfit;  // why nothing can be built; empty where it can

 private:
  void OnNote(const std::string& note) override {
    MutexLock lock(mutex_);
    notes_.push_back(note);
    noted_.NotifyAll();
  }

  Mutex mutex_;
  CondVar noted_;
  std::vector<std::string> notes_ ABSL_GUARDED_BY(mutex_);
};

struct Worker {
  Worker(const std::string& coordinator, const std::string& pod, const Clock& clock)
      : client({.coordinator_address = coordinator,
                .session = {.name_space = kJob.name_space,
                            .job = kJob.name,
                            .pod = pod,
                            .pod_uid = "uid-of-" + pod,
                            .address = pod + ":1"}},
               parts, clock) {
    parts.client = &client;
  }

  uint64_t member() {
    std::promise<uint64_t> found;
    client.Post([&](Session& session) { found.set_value(session.member()); });
    return found.get_future().get();
  }

  WillingParts parts;
  TopologyClient client;
};

// The real one, which a test can put forward.
class ForwardClock final : public Clock {
 public:
  Time Now() const override { return real_.Now() + ahead_.load(); }
  void Advance(Duration by) { ahead_ = ahead_.load() + by; }

 private:
  const RealClock real_;
  std::atomic<Duration> ahead_{};
};

// A worker's control thread, a real stream, and the coordinator of production; the reconciler's
// part is the test's.
class TopologyClientTest : public ::testing::Test {
 protected:
  void MakeJob() {
    coordinator_.EnsureJob(kJob,
                           {.uid = "u1", .spec_json = "{}", .batch_size = 10, .data_epochs = 1});
  }

  // Waits for news from the coordinator until some registrant is as asked.
  bool Eventually(const std::function<bool(const RegistrantView&)>& is) {
    const Time deadline = clock_.Now() + kPatience;
    MutexLock lock(mutex_);
    while (std::ranges::none_of(coordinator_.Observe(kJob).registrants, is)) {
      if (clock_.Now() >= deadline) return false;
      changed_.WaitUntil(mutex_, deadline);
    }
    return true;
  }

  void Publish(const std::vector<coordinator::MemberId>& members,
               const std::vector<membership::Removal>& removed = {}) {
    graph::Rng rng(1);
    graph::PlanResult plan = graph::Plan(*coordinator_.Observe(kJob).graph, members, {}, rng);
    coordinator::Directives directives;
    directives.publish = coordinator::Publication{
        .graph = plan.next, .changed = plan.edits.changed, .removed = removed};
    coordinator_.Apply(kJob, directives);
  }

  // From registered to member, as the reconciler would decide it.
  void Admit(coordinator::MemberId id) {
    ASSERT_TRUE(Eventually([id](const auto& view) { return view.rules.id == id; }));
    coordinator::Directives directives;
    directives.assign = {{.id = id, .role = membership::Role::kSeed}};
    coordinator_.Apply(kJob, directives);
    ASSERT_TRUE(Eventually(
        [id](const auto& view) { return view.rules.id == id && view.rules.ready_since; }));
    Publish({id});
  }

  const RealClock clock_;
  Mutex mutex_;
  CondVar changed_;
  coordinator::Coordinator coordinator_{clock_, [this](const coordinator::JobKey&) {
                                          MutexLock lock(mutex_);
                                          changed_.NotifyAll();
                                        }};
  const std::unique_ptr<grpc_service::TopologyServer> server_ =
      grpc_service::TopologyServer::Start(coordinator_, {}).value();
  Relay relay_{server_->port()};
  ForwardClock workers_clock_;
  Worker worker_{relay_.address(), "p0", workers_clock_};
};

TEST_F(TopologyClientTest, ARegisteredWorkerBecomesAMember) {
  MakeJob();
  worker_.client.Start();
  Admit(1);
  EXPECT_TRUE(worker_.parts.WaitFor("train"));
  EXPECT_EQ(worker_.member(), 1u);
  EXPECT_THAT(worker_.parts.notes(), Contains("build u1 as 1"));
}

TEST_F(TopologyClientTest, AMemberWhoseStreamBreaksIsBackUnderItsId) {
  MakeJob();
  worker_.client.Start();
  Admit(1);
  ASSERT_TRUE(worker_.parts.WaitFor("view 1 of 0"));
  for (int again = 2; again <= 3; ++again) {
    relay_.Cut();
    ASSERT_TRUE(worker_.parts.WaitFor("view 1 of 0", again));  // sent to who is back
    EXPECT_EQ(worker_.member(), 1u);
  }
  EXPECT_THAT(worker_.parts.notes(), Not(Contains("become 2")));
  const coordinator::Snapshot snapshot = coordinator_.Observe(kJob);
  ASSERT_EQ(snapshot.registrants.size(), 1u);
  EXPECT_TRUE(snapshot.registrants[0].connected);
  EXPECT_TRUE(snapshot.registrants[0].rules.member);
}

// While it backs off, it does not log again that the coordinator is away.
TEST_F(TopologyClientTest, OnlyAStreamThatLastedEndsTheBackoff) {
  ::testing::internal::CaptureStderr();
  ASSERT_TRUE(StartLog({}).ok());
  MakeJob();
  worker_.client.Start();
  Admit(1);
  for (int stream = 1; stream <= 5; ++stream) {
    ASSERT_TRUE(worker_.parts.WaitFor("view 1 of 0", stream));
    if (stream == 4) workers_clock_.Advance(5s);
    if (stream < 5) relay_.Cut();
  }
  const std::string log = ::testing::internal::GetCapturedStderr();
  size_t told = 0;
  for (size_t at = 0; (at = log.find("the coordinator is unreachable", at)) != log.npos; ++at)
    ++told;
  EXPECT_EQ(told, 2u) << log;  // the first stream and the fourth
}

TEST_F(TopologyClientTest, AMemberThatWasGivenUpMeanwhileComesBackAsAnother) {
  MakeJob();
  worker_.client.Start();
  Admit(1);
  ASSERT_TRUE(worker_.parts.WaitFor("train"));
  relay_.Close();
  ASSERT_TRUE(Eventually([](const auto& view) { return !view.connected; }));
  Publish({}, {{.id = 1, .reason = "its stream is broken"}});
  relay_.Open();
  ASSERT_TRUE(worker_.parts.WaitFor("become 2"));
  Admit(2);
  EXPECT_TRUE(worker_.parts.WaitFor("train", 2));
}

TEST_F(TopologyClientTest, ACoordinatorThatIsAwayIsTriedUntilItIsThere) {
  MakeJob();
  relay_.Close();
  worker_.client.Start();
  ASSERT_TRUE(relay_.AwaitTurnedAway(3));
  relay_.Open();
  EXPECT_TRUE(worker_.parts.WaitFor("become 1"));
}

TEST_F(TopologyClientTest, ASlowCoordinatorIsReachedAfterTwoQuickTries) {
  MakeJob();
  relay_.SetLag(1500ms);  // longer than the longest pause between two tries
  worker_.client.Start();
  EXPECT_TRUE(worker_.parts.WaitFor("become 1"));
  EXPECT_EQ(relay_.taken(), 3);
}

// Such as a file's name, which may be of any bytes.
TEST_F(TopologyClientTest, TextThatIsNotUtf8ArrivesRepaired) {
  MakeJob();
  worker_.parts.unfit = "no pictures in caf\xe9/ and caf\xc3\xa9/";
  worker_.client.Start();
  const Time deadline = clock_.Now() + kPatience;
  MutexLock lock(mutex_);
  while (!coordinator_.Observe(kJob).unfit && clock_.Now() < deadline) {
    changed_.WaitUntil(mutex_, deadline);
  }
  ASSERT_TRUE(coordinator_.Observe(kJob).unfit);
  EXPECT_EQ(coordinator_.Observe(kJob).unfit->message,
            "no pictures in caf\xef\xbf\xbd/ and caf\xc3\xa9/");
}

TEST_F(TopologyClientTest, AWorkerThatIsFasterThanItsJobComesAgain) {
  worker_.client.Start();
  EXPECT_EQ(worker_.member(), 0u);  // it runs
  MakeJob();
  EXPECT_TRUE(worker_.parts.WaitFor("become 1"));
}

TEST_F(TopologyClientTest, ALayoutThatIsNotTheJobsIsRefused) {
  MakeJob();
  worker_.client.Start();
  ASSERT_TRUE(worker_.parts.WaitFor("become 1"));
  ASSERT_TRUE(Eventually([](const auto& view) { return view.rules.id == 1; }));
  Worker other(relay_.address(), "p1", clock_);
  other.parts.layout_hash = 2;
  other.client.Start();
  EXPECT_TRUE(
      other.parts.WaitFor("refused: the model's tensors differ from the job's in names or shapes"));
  EXPECT_EQ(worker_.member(), 1u);
}

TEST_F(TopologyClientTest, HearsThatTheJobIsGone) {
  MakeJob();
  worker_.client.Start();
  ASSERT_TRUE(worker_.parts.WaitFor("become 1"));
  coordinator_.Forget(kJob, "the job was deleted");
  EXPECT_TRUE(worker_.parts.WaitFor("stop: the job was deleted"));
}

TEST_F(TopologyClientTest, AJobOfTheSameNameIsBuiltAnew) {
  MakeJob();
  worker_.client.Start();
  ASSERT_TRUE(worker_.parts.WaitFor("become 1"));
  coordinator_.EnsureJob(kJob,
                         {.uid = "u2", .spec_json = "{}", .batch_size = 10, .data_epochs = 1});
  relay_.Cut();
  EXPECT_TRUE(worker_.parts.WaitFor("build u2 as 1")) << "its id was of the old job";
  EXPECT_TRUE(worker_.parts.WaitFor("become 1", 2));
}

TEST_F(TopologyClientTest, WhatIsSaidBeforeStopArrives) {
  MakeJob();
  worker_.client.Start();
  Admit(1);
  ASSERT_TRUE(worker_.parts.WaitFor("train"));
  worker_.client.Post([](Session& session) { session.Leave("asked to end"); });
  worker_.client.Stop(clock_.Now() + kPatience);
  EXPECT_TRUE(Eventually([](const auto& view) { return view.rules.leaving.has_value(); }));
}

TEST_F(TopologyClientTest, WhatIsSaidBeforeStopArrivesIfTheThreadIsBusy) {
  MakeJob();
  worker_.client.Start();
  Admit(1);
  ASSERT_TRUE(worker_.parts.WaitFor("train"));
  const auto drops_posts = [this] {  // as it does from the moment of Stop
    const auto token = std::make_shared<int>();
    worker_.client.Post([token](Session&) {});
    return token.use_count() == 1;
  };
  std::promise<void> busy;
  worker_.client.Post([&](Session&) {
    busy.set_value();
    while (!drops_posts()) std::this_thread::sleep_for(1ms);
  });
  busy.get_future().wait();
  worker_.client.Post([](Session& session) { session.Leave("asked to end"); });
  worker_.client.Stop(clock_.Now() + kPatience);
  EXPECT_TRUE(Eventually([](const auto& view) { return view.rules.leaving.has_value(); }));
}

TEST_F(TopologyClientTest, PostsRunInOrderAndNoneAfterStop) {
  std::vector<int> ran;
  worker_.client.Start();
  for (int i = 0; i < 3; ++i) worker_.client.Post([&ran, i](Session&) { ran.push_back(i); });
  worker_.member();
  worker_.client.Stop(clock_.Now());
  worker_.client.Post([&ran](Session&) { ran.push_back(9); });
  worker_.client.Stop(clock_.Now());
  EXPECT_THAT(ran, ::testing::ElementsAre(0, 1, 2));
}

}  // namespace
}  // namespace grapevine::control
