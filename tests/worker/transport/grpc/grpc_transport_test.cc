#include "worker/transport/grpc/grpc_transport.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <signal.h>
#include <spawn.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <functional>
#include <thread>

#include "base/check.h"
#include "tests/eventually.h"
#include "tests/loopback.h"
#include "tests/worker/transport/grpc/blocking_stream.h"
#include "tests/worker/transport/grpc/job_member.h"
#include "worker/transport/grpc/frame_bytes.h"

namespace grapevine::transport {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using wire::Kind;
using Bytes = std::vector<std::byte>;

constexpr char kChildPeer[] = "GRAPEVINE_TEST_CHILD_PEER";

// Polls until an event of `kind` comes; an event with an empty reason of kFrame when none does.
Event Await(Transport& transport, Event::Kind kind) {
  const Time deadline = Now() + kPatience;
  std::vector<Event> events;
  while (Now() < deadline) {
    transport.Poll(deadline, events);
    for (Event& event : events) {
      if (event.kind == kind) return std::move(event);
    }
    events.clear();
  }
  ADD_FAILURE() << "the event never came";
  return {};
}

Frame Control(Kind kind) {
  return {.header = {.kind = kind, .exchange = {.active = 1, .counter = 1}}, .payload = {}};
}

Frame BigFrame(const std::shared_ptr<Bytes>& bytes) {
  return {.header = {.kind = Kind::kChunk}, .payload = {.pieces = {*bytes}, .owner = bytes}};
}

Bytes HelloFrom(Identity sender, MemberId to) {
  return EncodeHello({.sender = std::move(sender), .receiver = to});
}

Bytes Encoded(const wire::Header& header) {
  const auto encoded = wire::EncodeHeader(header);
  Bytes bytes(encoded.begin(), encoded.end());
  return bytes;
}

// A client that knows gRPC and nothing else: says what it is told and waits for the end of the
// stream.
class RawClient {
 public:
  RawClient(const std::string& address, std::vector<Bytes> messages,
            const std::string& method = kExchangeMethod)
      : thread_([this, address, messages = std::move(messages), method] {
          Run(address, messages, method);
        }) {}

  // Once it has ended.
  const grpc::Status& Status() {
    if (thread_.joinable()) thread_.join();
    return status_;
  }
  bool ended() const { return ended_; }

 private:
  void Run(const std::string& address, const std::vector<Bytes>& messages,
           const std::string& method) {
    BlockingStream stream(address, grpc::InsecureChannelCredentials(), method);
    for (const Bytes& message : messages) {
      if (!stream.Write(ToByteBuffer(message))) break;
    }
    status_ = stream.AwaitEnd();
    ended_ = true;
  }

  grpc::Status status_;
  std::atomic<bool> ended_ = false;
  std::jthread thread_;
};

TEST(GrpcTransport, GarbageInPlaceOfAHelloIsRejectedWithAReason) {
  const auto transport = MakeMember(2);
  for (const Bytes& garbage : {Bytes{}, Bytes(3), Bytes(100, std::byte{'x'}), Bytes(3'000'000)}) {
    RawClient client(transport->address(), {garbage});
    const Event event = Await(*transport, Event::Kind::kRejected);
    EXPECT_EQ(event.peer, 0u);
    EXPECT_THAT(event.reason, HasSubstr("not a Hello"));
    EXPECT_EQ(client.Status().error_code(), grpc::StatusCode::FAILED_PRECONDITION);
  }
}

TEST(GrpcTransport, AStrangersHelloIsRejectedAtBothEndsWithTheReason) {
  const auto transport = MakeMember(2);
  Identity foreign = Member(1), other_model = Member(1);
  foreign.job_uid = "theirs";
  other_model.layout_hash = 8;
  const std::vector<std::pair<Bytes, std::string>> cases = {
      {HelloFrom(foreign, 2), "the sender's job must be 'job', got 'theirs'"},
      {HelloFrom(other_model, 2), "got 0000000000000008"},
      {HelloFrom(Member(1), 3), "the receiver must be member 2, got member 3"},
      {HelloFrom(Member(2), 2), "invalid member id of the sender: 2"},
  };
  for (const auto& [hello, reason] : cases) {
    RawClient client(transport->address(), {hello});
    EXPECT_THAT(Await(*transport, Event::Kind::kRejected).reason, HasSubstr(reason));
    EXPECT_THAT(client.Status().error_message(), HasSubstr(reason));
  }
}

TEST(GrpcTransport, AMemberThatSendsNoFrameIsRejected) {
  const auto transport = MakeMember(2);
  Bytes cut = Encoded({.kind = Kind::kOffer});
  cut.pop_back();
  Bytes unknown = Encoded({.kind = Kind::kOffer});
  unknown[0] = std::byte{0xee};
  const Bytes promised = Encoded({.kind = Kind::kChunk, .payload_bytes = 100});
  const Bytes huge(2 << 20);
  for (const Bytes& message : {cut, unknown, promised, huge}) {
    RawClient client(transport->address(), {HelloFrom(Member(1), 2), message});
    const Event event = Await(*transport, Event::Kind::kRejected);
    EXPECT_EQ(event.peer, 1u);
    EXPECT_NE(event.reason, "");
    EXPECT_FALSE(client.Status().ok());
  }
}

TEST(GrpcTransport, AMessageOverTheReceiveLimitBreaksTheStream) {
  const auto transport = MakeMember(2);
  RawClient client(transport->address(), {HelloFrom(Member(1), 2), Bytes(17 << 20)});
  EXPECT_EQ(Await(*transport, Event::Kind::kPeerLost).peer, 1u);
  EXPECT_FALSE(client.Status().ok());
}

TEST(GrpcTransport, OtherMethodsAreNotServed) {
  const auto transport = MakeMember(2);
  RawClient client(transport->address(), {HelloFrom(Member(1), 2)}, "/grpc.health.v1.Health/Watch");
  std::atomic<bool> done = false;
  std::jthread waiter([&] {
    EXPECT_EQ(client.Status().error_code(), grpc::StatusCode::UNIMPLEMENTED);
    done = true;
    transport->Wake();
  });
  std::vector<Event> events;
  while (!done) transport->Poll(Now() + kPatience, events);
  EXPECT_TRUE(events.empty());
}

TEST(GrpcTransport, AStreamWithoutAHelloIsGivenUp) {
  const auto transport = MakeMember(2, {}, GrpcOptions().greeting_timeout);
  RawClient client(transport->address(), {});
  EXPECT_THAT(Await(*transport, Event::Kind::kRejected).reason, HasSubstr("no Hello was received"));
  EXPECT_FALSE(client.Status().ok());
}

TEST(GrpcTransport, AStreamWithoutAHelloIsGivenUpHoweverBusyThisEndIs) {
  const auto transport = MakeMember(2, {}, GrpcOptions().greeting_timeout);
  RawClient client(transport->address(), {});
  std::vector<Event> events;
  const Time deadline = Now() + kPatience;
  while (events.empty() && Now() < deadline) {
    // The next Poll finds an event and waits for no time.
    transport->Wake();
    std::this_thread::sleep_for(1ms);
    transport->Poll(deadline, events);
  }
  ASSERT_EQ(events.size(), 1u);
  EXPECT_THAT(events[0].reason, HasSubstr("no Hello was received"));
  EXPECT_FALSE(client.Status().ok());
}

TEST(GrpcTransport, APeerThatNeverAnswersIsLost) {
  const int silent = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address = Loopback();
  socklen_t length = sizeof address;
  ASSERT_EQ(bind(silent, reinterpret_cast<sockaddr*>(&address), length), 0);
  ASSERT_EQ(listen(silent, 1), 0);
  ASSERT_EQ(getsockname(silent, reinterpret_cast<sockaddr*>(&address), &length), 0);
  const auto transport = MakeMember(1, {}, GrpcOptions().greeting_timeout);
  transport->SetAddress(2, "127.0.0.1:" + std::to_string(ntohs(address.sin_port)));
  transport->Send(2, Control(Kind::kOffer));
  EXPECT_EQ(Await(*transport, Event::Kind::kPeerLost).peer, 2u);
  close(silent);
}

TEST(GrpcTransport, AnAddressThatMeansNothingIsLost) {
  const auto transport = MakeMember(1, {}, GrpcOptions().greeting_timeout);
  for (const char* address : {"no such host.invalid:1", "::::", "127.0.0.1:99999", "127.0.0.1"}) {
    transport->SetAddress(2, address);
    transport->Send(2, Control(Kind::kOffer));
    EXPECT_EQ(Await(*transport, Event::Kind::kPeerLost).peer, 2u) << address;
  }
}

TEST(GrpcTransport, ATakenPortIsAnErrorThatNamesIt) {
  const auto first = MakeMember(1);
  const auto second = GrpcTransport::Create({.listen = first->address(), .advertised_host = ""});
  EXPECT_EQ(second.status().code(), absl::StatusCode::kUnavailable);
  EXPECT_THAT(second.status().message(), HasSubstr(first->address()));
  EXPECT_FALSE(GrpcTransport::Create({.listen = "7000", .advertised_host = ""}).ok());
}

TEST(GrpcTransport, TheAdvertisedHostIsWhatPeersAreTold) {
  const auto transport =
      GrpcTransport::Create({.listen = "0.0.0.0:0", .advertised_host = "10.1.2.3"});
  ASSERT_TRUE(transport.ok());
  EXPECT_THAT((*transport)->address(), ::testing::StartsWith("10.1.2.3:"));
  EXPECT_THAT((*transport)->address(), ::testing::Not(HasSubstr(":0")));
}

TEST(GrpcTransport, APeerThatReadsNothingIsLostBeforeTheQueueGrowsWithoutBound) {
  const auto transport = MakeMember(1);
  const auto deaf = MakeMember(2);
  transport->SetAddress(2, deaf->address());
  for (size_t i = 0; i <= kMaxQueuedFrames; ++i) transport->Send(2, Control(Kind::kOffer));
  EXPECT_THAT(Await(*transport, Event::Kind::kPeerLost).reason,
              HasSubstr("4096 frames are queued"));
}

TEST(GrpcTransport, StrangersAreBounded) {
  auto transport = MakeMember(2);
  std::vector<std::unique_ptr<RawClient>> silent;
  silent.reserve(kMaxStrangers + 3);
  for (int i = 0; i < kMaxStrangers + 3; ++i) {
    silent.push_back(std::make_unique<RawClient>(transport->address(), std::vector<Bytes>{}));
  }
  const auto refused = [&] {
    return std::ranges::any_of(silent, [](const auto& client) {
      return client->ended() && client->Status().error_code() == grpc::StatusCode::UNAVAILABLE &&
             client->Status().error_message() == "too many streams without a Hello";
    });
  };
  std::vector<Event> events;
  const Time deadline = Now() + kPatience;
  while (!refused() && Now() < deadline) transport->Poll(Now() + 10ms, events);
  EXPECT_TRUE(refused());
  EXPECT_TRUE(events.empty());
  transport.reset();
}

TEST(GrpcTransport, EndingWithOperationsUnderWayLetsEveryPayloadGo) {
  for (bool receiver_first : {false, true}) {
    auto sender = MakeMember(1);
    auto receiver = MakeMember(2);
    sender->SetAddress(2, receiver->address());
    auto bytes = std::make_shared<Bytes>(wire::kMaxPayloadBytes);
    const std::weak_ptr<Bytes> watched = bytes;
    sender->Send(2, Control(Kind::kOffer));
    std::vector<Event> events;
    while (events.empty()) {  // the stream is open once the offer is here
      sender->Poll(Now() + 1ms, events);
      receiver->Poll(Now() + 1ms, events);
    }
    for (int i = 0; i < 200; ++i) sender->Send(2, BigFrame(bytes));
    bytes.reset();
    for (int i = 0; i < 20; ++i) sender->Poll(Now() + 1ms, events);
    sender->Wake();
    (receiver_first ? receiver : sender).reset();
    (receiver_first ? sender : receiver).reset();
    events.clear();
    EXPECT_TRUE(Eventually([&] { return watched.expired(); }));
  }
}

// A new peer in this process, whose frame `transport` has got.
std::unique_ptr<GrpcTransport> Join(MemberId id, GrpcTransport& transport) {
  auto peer = MakeMember(id);
  peer->SetAddress(1, transport.address());
  peer->Send(1, Control(Kind::kOffer));
  const Time deadline = Now() + kPatience;
  std::vector<Event> events;
  while (events.empty() && Now() < deadline) {
    std::vector<Event> ignored;
    peer->Poll(Now() + 1ms, ignored);
    transport.Poll(Now() + 1ms, events);
  }
  EXPECT_TRUE(!events.empty() && events[0].kind == Event::Kind::kFrame);
  return peer;
}

// From gRPC's stream to a socket, once that is open at both ends.
TEST(GrpcTransport, FramesKeepTheirOrderWhileTheyMoveToAnotherConnection) {
  struct End {
    std::unique_ptr<GrpcTransport> transport;
    MemberId peer;
    uint64_t sent = 0, received = 0;
  };
  constexpr uint64_t kFrames = 1000;
  End ends[] = {{MakeMember(1), 2}, {MakeMember(2), 1}};
  ends[0].transport->SetAddress(2, ends[1].transport->address());
  const auto bytes = std::make_shared<Bytes>(10'000);
  const Time deadline = Now() + kPatience;
  while (ends[0].received < kFrames || ends[1].received < kFrames) {
    ASSERT_LT(Now(), deadline);
    for (End& end : ends) {
      if (end.sent < kFrames && (end.peer == 2 || end.received > 0)) {
        Frame frame = end.sent % 3 == 0 ? BigFrame(bytes) : Control(Kind::kOffer);
        frame.header.exchange.counter = ++end.sent;
        end.transport->Send(end.peer, frame);
      }
      std::vector<Event> events;
      end.transport->Poll(Now() + 1ms, events);
      for (const Event& event : events) {
        ASSERT_EQ(event.kind, Event::Kind::kFrame) << event.reason;
        ASSERT_EQ(event.frame.header.exchange.counter, ++end.received);
      }
    }
  }
}

TEST(GrpcTransport, PeersTakeNoThreads) {
  const auto threads = [] {
    const std::filesystem::directory_iterator tasks("/proc/self/task");
    return std::distance(begin(tasks), end(tasks));
  };
  const auto transport = MakeMember(1);
  std::vector<std::unique_ptr<GrpcTransport>> peers;
  while (peers.size() < 4) peers.push_back(Join(2 + peers.size(), *transport));
  const auto before = threads();
  while (peers.size() < 36) peers.push_back(Join(2 + peers.size(), *transport));
  // Each of the 32 has two of its own, one of which takes its connections. gRPC has a few, and more
  // while there is much to do.
  EXPECT_LT(threads() - before, 2 * 32 + 16);
}

TEST(GrpcTransport, ManyThreadsMayWakeIt) {
  const auto transport = MakeMember(1);
  std::atomic<int> wakes = 0;
  std::vector<std::jthread> threads;
  threads.reserve(4);
  for (int i = 0; i < 4; ++i) {
    threads.emplace_back([&] {
      for (int k = 0; k < 2000; ++k) {
        transport->Wake();
        ++wakes;
      }
    });
  }
  std::vector<Event> events;
  while (wakes < 8000) transport->Poll(Now() + 1ms, events);
  transport->Wake();
  transport->Poll(Now() + kPatience, events);
}

// What KilledAndStoppedPeers start of themselves: a peer that speaks once and then only answers for
// the kernel.
TEST(GrpcTransportChild, SpeaksToItsParent) {
  const char* address = getenv(kChildPeer);
  if (address == nullptr) GTEST_SKIP() << "runs as a child of other tests alone";
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  const auto transport = MakeMember(1);
  transport->SetAddress(2, address);
  transport->Send(2, Control(Kind::kOffer));
  std::vector<Event> events;
  const Time deadline = Now() + 60s;
  while (Now() < deadline) transport->Poll(deadline, events);
}

pid_t StartChild(const std::string& peer) {
  const std::string variable = std::string(kChildPeer) + "=" + peer;
  std::vector<char*> environment{const_cast<char*>(variable.c_str())};
  for (char** entry = environ; *entry != nullptr; ++entry) environment.push_back(*entry);
  environment.push_back(nullptr);
  std::string self = "/proc/self/exe", filter = "--gtest_filter=GrpcTransportChild.*";
  char* arguments[] = {self.data(), filter.data(), nullptr};
  posix_spawn_file_actions_t quiet;
  posix_spawn_file_actions_init(&quiet);
  posix_spawn_file_actions_addopen(&quiet, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
  pid_t child = 0;
  GRAPEVINE_CHECK(
      posix_spawn(&child, self.c_str(), &quiet, nullptr, arguments, environment.data()) == 0);
  posix_spawn_file_actions_destroy(&quiet);
  return child;
}

TEST(GrpcTransport, KilledAndStoppedPeersAreLost) {
  for (int signal : {SIGKILL, SIGSTOP}) {
    const auto transport = MakeMember(2);
    const pid_t child = StartChild(transport->address());
    EXPECT_EQ(Await(*transport, Event::Kind::kFrame).peer, 1u);
    const Time struck = Now();
    kill(child, signal);
    EXPECT_EQ(Await(*transport, Event::Kind::kPeerLost).peer, 1u);
    RecordProperty(signal == SIGKILL ? "killed_noticed_ms" : "stopped_noticed_ms",
                   std::to_string((Now() - struck) / 1ms));
    kill(child, SIGKILL);
    waitpid(child, nullptr, 0);
  }
}

}  // namespace
}  // namespace grapevine::transport
