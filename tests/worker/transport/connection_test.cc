#include "worker/transport/connection.h"

#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <random>
#include <thread>
#include <vector>

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/loopback.h"
#include "tests/worker/transport/test_authority.h"

namespace grapevine::transport {
namespace {

using State = Connection::State;
using Bytes = std::vector<std::byte>;

constexpr uint64_t kInviter = 1, kJoiner = 2;

// With links in clear, or encrypted.
class ConnectionTest : public ::testing::TestWithParam<bool> {
 protected:
  Connection::Options As(uint64_t self, uint64_t peer) {
    return {.host = "127.0.0.1",
            .identity = GetParam() ? authority_.Member(self) : nullptr,
            .peer_uri = api::MemberUri("ns", "job", peer),
            .traffic = &traffic_};
  }

  void Connect() {
    inviter_ = Connection::Invite(As(kInviter, kJoiner), invitation_);
    ASSERT_NE(inviter_, nullptr);
    joiner_ = Connection::Join(As(kJoiner, kInviter), invitation_);
    ASSERT_NE(joiner_, nullptr);
    AdvanceBoth();
  }
  // Until neither is still opening, or the one that joins has given up.
  void AdvanceBoth() {
    const Time deadline = std::chrono::steady_clock::now() + 60s;
    while (std::chrono::steady_clock::now() < deadline) {
      const State states[] = {inviter_->Advance(), joiner_->Advance()};
      if (std::ranges::count(states, State::kOpening) == 0 || states[1] == State::kBroken) return;
      std::this_thread::sleep_for(1ms);
    }
  }
  // The first bytes of a stranger on a connection to the inviter.
  int Intrude(const std::string& text) {
    const size_t at = invitation_.find(' ');
    sockaddr_in address = Loopback(std::stoi(invitation_.substr(at + 1)));
    const int stranger = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    EXPECT_EQ(connect(stranger, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
    EXPECT_EQ(send(stranger, text.data(), text.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(text.size()));
    return stranger;
  }

  const TestAuthority authority_;
  ByteCounters traffic_;
  std::string invitation_;
  std::unique_ptr<Connection> inviter_, joiner_;
};

INSTANTIATE_TEST_SUITE_P(All, ConnectionTest, ::testing::Bool(),
                         [](const auto& test) { return test.param ? "Encrypted" : "InClear"; });

Bytes Random(size_t size, uint32_t seed) {
  std::mt19937 random(seed);
  Bytes bytes(size);
  for (std::byte& byte : bytes) byte = static_cast<std::byte>(random());
  return bytes;
}

// Whether what is wanted is possible before `patience` is over.
bool Await(const Connection& connection, const Connection::Wanted& wanted, Duration patience) {
  pollfd awaited = connection.Awaited(wanted);
  return poll(&awaited, 1, static_cast<int>(patience / 1ms)) > 0;
}

// Sends and receives at once, in pieces of random lengths.
void Swap(Connection& connection, const Bytes& outgoing, Bytes& incoming, uint32_t seed) {
  std::mt19937 random(seed);
  for (size_t sent = 0, received = 0; sent < outgoing.size() || received < incoming.size();) {
    const size_t piece = 1 + random() % 300'000;
    const size_t rest = std::min(piece, incoming.size() - received);
    const size_t got = connection.Receive(std::span(incoming).subspan(received, rest));
    received += got;
    const size_t gone = connection.Send(std::span(outgoing).subspan(sent));
    sent += gone;
    if (got + gone == 0)
      Await(connection, {.sending = sent < outgoing.size(), .receiving = true}, 10ms);
    ASSERT_EQ(connection.Advance(), State::kOpen);
  }
}

TEST_P(ConnectionTest, CarriesAllBytesBothWaysAtOnce) {
  Connect();
  const int64_t greeting = traffic_.sent;
  const Bytes there = Random(9'000'001, 1), back = Random(7'654'321, 2);
  Bytes at_joiner(there.size()), at_inviter(back.size());
  std::jthread other([&] { Swap(*joiner_, back, at_joiner, 3); });
  Swap(*inviter_, there, at_inviter, 4);
  other.join();
  EXPECT_EQ(at_joiner, there);
  EXPECT_EQ(at_inviter, back);
  EXPECT_EQ(traffic_.sent - greeting, static_cast<int64_t>(there.size() + back.size()));
  EXPECT_EQ(traffic_.sent, traffic_.received);
}

TEST_P(ConnectionTest, WaitsNoLongerThanItIsTold) {
  Connect();
  EXPECT_FALSE(Await(*joiner_, {.receiving = true}, 1ms));
  EXPECT_TRUE(Await(*joiner_, {.sending = true}, 60s));
  Bytes none(1);
  EXPECT_EQ(joiner_->Receive(none), 0u);
  EXPECT_EQ(joiner_->Advance(), State::kOpen);
  EXPECT_EQ(inviter_->Send(none), 1u);
  EXPECT_TRUE(Await(*joiner_, {.receiving = true}, 60s));
  EXPECT_EQ(joiner_->Receive(none), 1u);
}

TEST_P(ConnectionTest, TheKernelAsksForSignsOfLife) {
  Connect();
  for (const auto& end : {inviter_.get(), joiner_.get()}) {
    const int socket = end->Awaited({.receiving = true}).fd;
    for (const auto& [level, option] :
         {std::pair(SOL_SOCKET, SO_KEEPALIVE), {IPPROTO_TCP, TCP_USER_TIMEOUT}}) {
      int value = 0;
      socklen_t length = sizeof value;
      ASSERT_EQ(getsockopt(socket, level, option, &value, &length), 0);
      EXPECT_GT(value, 0);
    }
  }
}

TEST_P(ConnectionTest, IsBrokenOnceTheOtherEndIsGone) {
  Connect();
  inviter_.reset();
  EXPECT_TRUE(Await(*joiner_, {.receiving = true}, 60s));
  Bytes some(100'000);
  while (joiner_->Advance() == State::kOpen) joiner_->Send(some);
  EXPECT_EQ(joiner_->Receive(some), 0u);
  EXPECT_EQ(joiner_->Send(some), 0u);
}

TEST_P(ConnectionTest, AStrangerKeepsNobodyOut) {
  inviter_ = Connection::Invite(As(kInviter, kJoiner), invitation_);
  const int silent = Intrude("");
  EXPECT_EQ(inviter_->Advance(), State::kOpening);
  const int wrong = Intrude(std::string(500, 'x'));
  for (int i = 0; i < 20; ++i) EXPECT_EQ(inviter_->Advance(), State::kOpening);
  joiner_ = Connection::Join(As(kJoiner, kInviter), invitation_);
  AdvanceBoth();
  EXPECT_EQ(inviter_->Advance(), State::kOpen);
  EXPECT_EQ(joiner_->Advance(), State::kOpen);
  for (const int stranger : {silent, wrong}) {
    // It has heard nothing of the secret.
    char heard[1000];
    const ssize_t got = recv(stranger, heard, sizeof heard, 0);
    const std::string text(heard, got > 0 ? static_cast<size_t>(got) : 0);
    if (!GetParam()) {
      EXPECT_EQ(text, "");
    }
    close(stranger);
  }
}

TEST_P(ConnectionTest, NobodyJoinsWithAnotherSecret) {
  inviter_ = Connection::Invite(As(kInviter, kJoiner), invitation_);
  std::string forged = invitation_;
  forged.back() = forged.back() == '0' ? '1' : '0';
  joiner_ = Connection::Join(As(kJoiner, kInviter), forged);
  AdvanceBoth();
  EXPECT_EQ(inviter_->Advance(), State::kOpening);
  EXPECT_EQ(joiner_->Advance(), State::kBroken);
}

TEST_P(ConnectionTest, ATextThatIsNoInvitationIsRefused) {
  const std::string secret(32, 'a');
  for (const std::string& text : std::vector<std::string>{
           "", "come", "tcp 80", "tcp 80 abc", "tcp http " + secret, "tcp 80 " + secret + " more",
           "udp 80 " + secret, "tcp 80 " + std::string(32, 'x')}) {
    EXPECT_EQ(Connection::Join(As(kJoiner, kInviter), text), nullptr) << text;
  }
  // Of another host, or a name that somebody would have to be asked for.
  for (const char* host : {"192.0.2.1", "localhost", ""}) {
    Connection::Options options = As(kInviter, kJoiner);
    options.host = host;
    EXPECT_EQ(Connection::Invite(options, invitation_), nullptr) << host;
  }
}

TEST(EncryptedConnection, TakesTheCertificateOfThePeerAlone) {
  const TestAuthority authority, other_authority;
  ByteCounters traffic;
  const std::string inviter_uri = api::MemberUri("ns", "job", kInviter);
  const std::string joiner_uri = api::MemberUri("ns", "job", kJoiner);
  struct Case {
    const char* name;
    std::shared_ptr<const TlsIdentity> shown;  // by the one who joins
    std::string inviter;                       // whom that one expects
  };
  for (const Case& c : {Case{"another member", authority.Member(3), inviter_uri},
                        Case{"another job's", authority.Member(kJoiner, "other"), inviter_uri},
                        Case{"of strangers", other_authority.Member(kJoiner), inviter_uri},
                        Case{"late", authority.Member(kJoiner, "job", -60s), inviter_uri},
                        Case{"none", nullptr, inviter_uri},
                        Case{"expects another", authority.Member(kJoiner), joiner_uri}}) {
    SCOPED_TRACE(c.name);
    std::string invitation;
    const auto inviter = Connection::Invite({.host = "127.0.0.1",
                                             .identity = authority.Member(kInviter),
                                             .peer_uri = joiner_uri,
                                             .traffic = &traffic},
                                            invitation);
    const auto joiner = Connection::Join(
        {.host = "127.0.0.1", .identity = c.shown, .peer_uri = c.inviter, .traffic = &traffic},
        invitation);
    for (int i = 0; i < 50; ++i) {
      ASSERT_NE(inviter->Advance(), State::kOpen);
      ASSERT_NE(joiner->Advance(), State::kOpen);
      std::this_thread::sleep_for(1ms);
    }
  }
  EXPECT_EQ(traffic.received, 0);
}

}  // namespace
}  // namespace grapevine::transport
