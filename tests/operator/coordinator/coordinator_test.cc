#include "operator/coordinator/coordinator.h"

#include <thread>
#include <vector>

#include "api/protocol.h"
#include "gtest/gtest.h"
#include "tests/operator/coordinator/noting_sink.h"

namespace grapevine::coordinator {
namespace {

WorkerMessage RegisterMessage(const std::string& pod) {
  WorkerMessage message;
  message.mutable_register_()->set_protocol(api::kProtocol);
  message.mutable_register_()->set_namespace_("default");
  message.mutable_register_()->set_job("digits");
  message.mutable_register_()->set_pod(pod);
  message.mutable_register_()->set_pod_uid("uid-" + pod);
  return message;
}

WorkerMessage BuiltWithLayout(uint64_t layout_hash) {
  WorkerMessage message;
  message.mutable_built()->set_layout_hash(layout_hash);
  message.mutable_built()->set_samples(100);
  return message;
}

const JobKey kJob{"default", "digits"};

class CoordinatorTest : public ::testing::Test {
 protected:
  void MakeJob() {
    coordinator_.EnsureJob(kJob,
                           {.uid = "u1", .spec_json = "{}", .batch_size = 10, .data_epochs = 1});
  }
  SessionId Register(const std::shared_ptr<NotingSink>& sink, const std::string& pod) {
    const SessionId session = coordinator_.Connect(sink);
    coordinator_.OnMessage(session, RegisterMessage(pod));
    return session;
  }

  RealClock clock_;
  std::atomic<int> changes_ = 0;
  Coordinator coordinator_{clock_, [this](const JobKey&) { ++changes_; }};
};

TEST_F(CoordinatorTest, ClosesTheStreamOfAWorkerWhoseJobItDoesNotKnow) {
  const auto sink = std::make_shared<NotingSink>();
  Register(sink, "a");
  EXPECT_TRUE(sink->closed());
}

TEST_F(CoordinatorTest, ClosesAStreamThatSpeaksBeforeItRegisters) {
  MakeJob();
  const auto sink = std::make_shared<NotingSink>();
  coordinator_.OnMessage(coordinator_.Connect(sink), BuiltWithLayout(1));
  EXPECT_TRUE(sink->closed());
}

TEST_F(CoordinatorTest, RefusesAnAddressThatIsTooLong) {
  MakeJob();
  const auto sink = std::make_shared<NotingSink>();
  WorkerMessage message = RegisterMessage("a");
  message.mutable_register_()->set_address(std::string(301, 'a'));
  coordinator_.OnMessage(coordinator_.Connect(sink), message);
  EXPECT_EQ(sink->sent().at(0).refused().reason(),
            "register.address must have at most 300 bytes, got 301");
}

TEST_F(CoordinatorTest, RefusesIdsAndEpochsThatCannotHaveBeenGiven) {
  MakeJob();
  const auto refusal = [this](uint64_t member, uint64_t epoch) {
    const auto sink = std::make_shared<NotingSink>();
    WorkerMessage message = RegisterMessage("a");
    message.mutable_register_()->set_job_uid("u1");
    message.mutable_register_()->set_member(member);
    message.mutable_register_()->mutable_view()->set_epoch(epoch);
    coordinator_.OnMessage(coordinator_.Connect(sink), message);
    EXPECT_TRUE(sink->closed());
    return sink->sent().at(0).refused().reason();
  };
  EXPECT_EQ(refusal(18446744073709551614u, 0),
            "register.member must be from 0 to 4611686018427387904, got 18446744073709551614");
  EXPECT_EQ(refusal(0, 18446744073709551615u),
            "register.view.epoch must be from 0 to 4611686018427387904, got 18446744073709551615");
  const auto next = std::make_shared<NotingSink>();
  Register(next, "b");
  EXPECT_EQ(next->sent().at(0).assign().member(), 1u);
  EXPECT_EQ(coordinator_.Observe(kJob).epoch, 0u);
}

TEST_F(CoordinatorTest, AWorkerOfAnotherProtocolGetsNoAnswerAndIsReportedOnce) {
  MakeJob();
  WorkerMessage message = RegisterMessage("a");
  message.mutable_register_()->set_protocol(api::kProtocol + 1);
  message.mutable_register_()->set_job_uid("u1");
  message.mutable_register_()->set_holds_state(true);
  for (int attempt = 0; attempt < 3; ++attempt) {
    const auto sink = std::make_shared<NotingSink>();
    coordinator_.OnMessage(coordinator_.Connect(sink), message);
    EXPECT_TRUE(sink->closed());
    EXPECT_TRUE(sink->sent().empty());
  }
  EXPECT_EQ(changes_, 1);
  const MismatchedWorker worker = coordinator_.Observe(kJob).mismatched.at("a");
  EXPECT_EQ(worker.protocol, api::kProtocol + 1);
  EXPECT_TRUE(worker.holds_model);
  Register(std::make_shared<NotingSink>(), "a");
  EXPECT_TRUE(coordinator_.Observe(kJob).mismatched.empty());
}

TEST_F(CoordinatorTest, RefusesAnotherLayoutThanTheJobs) {
  MakeJob();
  const auto first = std::make_shared<NotingSink>();
  const auto second = std::make_shared<NotingSink>();
  coordinator_.OnMessage(Register(first, "a"), BuiltWithLayout(1));
  coordinator_.OnMessage(Register(second, "b"), BuiltWithLayout(2));
  ASSERT_FALSE(second->sent().empty());
  EXPECT_TRUE(second->sent().back().has_refused());
  EXPECT_TRUE(second->closed());
  EXPECT_FALSE(first->closed());
}

TEST_F(CoordinatorTest, AnUnknownJobIsObservedAsAnEmptyOne) {
  const Snapshot snapshot = coordinator_.Observe(kJob);
  EXPECT_FALSE(snapshot.known);
  ASSERT_NE(snapshot.graph, nullptr);
  EXPECT_EQ(coordinator_.Stats(kJob).joined, 0);
}

TEST_F(CoordinatorTest, ServesManyThreadsAtOnce) {
  MakeJob();
  std::vector<std::thread> workers;
  workers.reserve(4);
  for (int i = 0; i < 4; ++i) {
    workers.emplace_back([this, i] {
      for (int round = 0; round < 50; ++round) {
        const auto sink = std::make_shared<NotingSink>();
        const SessionId session = Register(sink, "pod-" + std::to_string(i));
        coordinator_.OnMessage(session, BuiltWithLayout(1));
        coordinator_.Tick();
        coordinator_.OnDisconnect(session);
      }
    });
  }
  for (int i = 0; i < 200; ++i) coordinator_.Observe(kJob);
  for (std::thread& worker : workers) worker.join();
  EXPECT_GT(changes_, 0);
}

}  // namespace
}  // namespace grapevine::coordinator
