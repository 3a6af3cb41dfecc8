// What encrypted links keep out, and that they go on while certificates are renewed.

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <thread>

#include "base/mutex.h"
#include "tests/eventually.h"
#include "tests/loopback.h"
#include "tests/worker/transport/grpc/blocking_stream.h"
#include "tests/worker/transport/grpc/job_member.h"
#include "tests/worker/transport/test_authority.h"
#include "worker/driver/driver.h"
#include "worker/links/host_link.h"
#include "worker/store/host_store.h"
#include "worker/transport/grpc/frame_bytes.h"
#include "worker/transport/grpc/grpc_link.h"
#include "worker/transport/grpc/grpc_transport.h"
#include "worker/transport/grpc/hello.h"

namespace grapevine::transport {
namespace {

using ::testing::HasSubstr;
using wire::Kind;

// What a member shows, which may change at any time. Thread-safe.
class Shown {
 public:
  explicit Shown(std::shared_ptr<const TlsIdentity> first) : identity_(std::move(first)) {}
  void Set(std::shared_ptr<const TlsIdentity> next) {
    MutexLock lock(mutex_);
    identity_ = std::move(next);
  }
  TlsIdentitySource source() {
    return [this] {
      MutexLock lock(mutex_);
      return identity_;
    };
  }

 private:
  Mutex mutex_;
  std::shared_ptr<const TlsIdentity> identity_ ABSL_GUARDED_BY(mutex_);
};

std::unique_ptr<GrpcTransport> MakeEncrypted(MemberId id, Shown& shown) {
  return MakeMember(id, {.identity = shown.source(), .name_space = "ns"});
}

// Both ends are polled until one has an event of the kind.
Event AwaitAt(Transport& at, Transport* other, Event::Kind kind) {
  const Time deadline = Now() + kPatience;
  std::vector<Event> events, others;
  while (Now() < deadline) {
    at.Poll(Now() + 5ms, events);
    if (other != nullptr) other->Poll(Now() + 5ms, others);
    for (Event& event : events) {
      if (event.kind == kind) return std::move(event);
    }
    events.clear();
  }
  ADD_FAILURE() << "the event never came";
  return {};
}

// Says Hello as member 1 over any kind of channel; what the stream ended with. The member's
// transport is polled meanwhile, which must not notice.
grpc::Status Intrude(GrpcTransport& member,
                     const std::shared_ptr<grpc::ChannelCredentials>& credentials) {
  grpc::Status status;
  std::atomic<bool> ended = false;
  std::jthread client([&] {
    BlockingStream stream(member.address(), credentials);
    stream.Write(ToByteBuffer(EncodeHello({.sender = Member(1), .receiver = 2})));
    status = stream.AwaitEnd();
    ended = true;
  });
  std::vector<Event> events;
  while (!ended) member.Poll(Now() + 10ms, events);
  for (const Event& event : events) EXPECT_EQ(event.kind, Event::Kind::kRejected);
  return status;
}

class TlsTest : public ::testing::Test {
 protected:
  // Members 1 and 2 still exchange frames.
  void ExpectWorks() {
    one_->SetAddress(2, two_->address());
    one_->Send(2, Offer(++sent_));
    EXPECT_EQ(AwaitAt(*two_, one_.get(), Event::Kind::kFrame).frame.header.exchange.counter, sent_);
  }

  const TestAuthority authority_;
  Shown shown_one_{authority_.Member(1)};
  Shown shown_two_{authority_.Member(2)};
  const std::unique_ptr<GrpcTransport> one_ = MakeEncrypted(1, shown_one_);
  const std::unique_ptr<GrpcTransport> two_ = MakeEncrypted(2, shown_two_);
  uint64_t sent_ = 0;
};

TEST_F(TlsTest, MembersTalkInBothDirections) {
  ExpectWorks();
  two_->Send(1, Offer(9));
  EXPECT_EQ(AwaitAt(*one_, two_.get(), Event::Kind::kFrame).peer, 2u);
}

TEST_F(TlsTest, StrangersAreKeptOutAndHarmNobody) {
  ExpectWorks();
  const TestAuthority foreign;
  TlsIdentity foreign_member = *foreign.Member(1);
  foreign_member.trusted = authority_.trusted();
  const struct {
    const char* name;
    std::shared_ptr<grpc::ChannelCredentials> credentials;
    const char* reason;  // empty: the handshake fails
  } strangers[] = {
      {"in clear", grpc::InsecureChannelCredentials(), ""},
      {"without a certificate", grpc::SslCredentials({.pem_root_certs = authority_.trusted()}), ""},
      {"of another authority", TlsClientOfAnybody(foreign_member), ""},
      {"expired", TlsClientOfAnybody(*authority_.Member(1, "job", -std::chrono::minutes(1))), ""},
      {"of another job", TlsClientOfAnybody(*authority_.Member(1, "theirs")),
       "job/theirs/member/1"},
      {"of another member", TlsClientOfAnybody(*authority_.Member(3)), "job/job/member/3"},
      {"of another namespace",
       TlsClientOfAnybody(
           *authority_.Identify(api::MemberUri("other", "job", 1), std::chrono::hours(1))),
       "ns/other/job/job/member/1"},
  };
  for (const auto& stranger : strangers) {
    const grpc::Status status = Intrude(*two_, stranger.credentials);
    EXPECT_FALSE(status.ok()) << stranger.name;
    EXPECT_NE(status.error_code(), grpc::StatusCode::DEADLINE_EXCEEDED) << stranger.name;
    EXPECT_THAT(status.error_message(), HasSubstr(stranger.reason)) << stranger.name;
    ExpectWorks();
  }
}

TEST_F(TlsTest, GarbageInPlaceOfAHandshakeHarmsNobody) {
  const std::string& address = two_->address();
  const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in to = Loopback(std::stoi(address.substr(address.rfind(':') + 1)));
  ASSERT_EQ(connect(fd, reinterpret_cast<sockaddr*>(&to), sizeof to), 0);
  const std::string garbage(100'000, '\x16');
  send(fd, garbage.data(), garbage.size(), MSG_NOSIGNAL);
  ExpectWorks();
  close(fd);
}

TEST_F(TlsTest, WhoIsDialledMustBeTheMemberThatIsMeant) {
  Shown shown(authority_.Member(4));  // listens where member 2 should
  const auto other = MakeEncrypted(4, shown);
  one_->SetAddress(2, other->address());
  one_->Send(2, Offer(1));
  const Event lost = AwaitAt(*one_, other.get(), Event::Kind::kPeerLost);
  EXPECT_EQ(lost.peer, 2u);
  EXPECT_THAT(lost.reason, HasSubstr("got member 2"));

  const TestAuthority foreign;
  Shown shown_foreign(foreign.Member(5));
  const auto impostor = MakeEncrypted(5, shown_foreign);
  one_->SetAddress(5, impostor->address());
  one_->Send(5, Offer(1));
  EXPECT_EQ(AwaitAt(*one_, impostor.get(), Event::Kind::kPeerLost).peer, 5u);
  ExpectWorks();
}

TEST_F(TlsTest, ANewCertificateCountsFromTheNextLinkOnAndBreaksNone) {
  ExpectWorks();
  shown_one_.Set(authority_.Member(1));
  shown_two_.Set(authority_.Member(2));
  ExpectWorks();  // the old link
  one_->Forget(2);
  ExpectWorks();
  // What is shown then is what counts.
  shown_two_.Set(authority_.Member(2, "job", -std::chrono::minutes(1)));
  ExpectWorks();
  one_->Forget(2);
  one_->SetAddress(2, two_->address());
  one_->Send(2, Offer(1));
  EXPECT_EQ(AwaitAt(*one_, two_.get(), Event::Kind::kPeerLost).peer, 2u);
  shown_two_.Set(authority_.Member(2));
  ExpectWorks();
}

// An engine, its thread and its model, as a worker has them.
struct Gossiper {
  Gossiper(const TestAuthority& authority, MemberId id)
      : shown(authority.Member(id)),
        transport(MakeEncrypted(id, shown)),
        store(1 << 20, wire::kChunkElements),
        driver({.least_timeout = 60s}, *transport, store, link_maker, clock) {
    driver.SetIdentity(Member(id));
  }
  ~Gossiper() { driver.Stop(Now()); }
  void Meet(MemberId peer, const std::string& address, api::Side side) {
    driver.SetView(
        {.epoch = 1, .side = side, .neighbours = {{.member = peer, .address = address}}});
    driver.SetStarved(true);
    driver.Start();
  }

  RealClock clock;
  Shown shown;
  std::unique_ptr<GrpcTransport> transport;
  store::HostStore store;
  links::HostLinkMaker link_maker{store};
  gossip::Driver driver;
};

TEST(TlsRotationTest, ExchangesGoOnWhileCertificatesOfASecondAreRenewed) {
  const TestAuthority authority;
  Gossiper one(authority, 1), two(authority, 2);
  one.Meet(2, two.transport->address(), api::Side::kActive);
  two.Meet(1, one.transport->address(), api::Side::kPassive);
  const auto completes_another = [&] {
    const int64_t completed = one.driver.counts().begun.completed;
    return Eventually([&] { return one.driver.counts().begun.completed > completed; });
  };
  ASSERT_TRUE(completes_another());
  const Time end = Now() + 3s;
  for (int renewals = 0; renewals <= 10 || Now() < end; ++renewals) {
    std::this_thread::sleep_for(50ms);
    one.shown.Set(authority.Member(1, "job", std::chrono::seconds(1)));
    two.shown.Set(authority.Member(2, "job", std::chrono::seconds(1)));
    ASSERT_TRUE(completes_another()) << renewals;
  }
  for (const Gossiper* each : {&one, &two}) {
    EXPECT_EQ(each->driver.counts().begun.torn, 0);
    EXPECT_EQ(each->driver.counts().begun.timed_out, 0);
    EXPECT_EQ(each->driver.counts().rejected, 0);
  }
}

}  // namespace
}  // namespace grapevine::transport
