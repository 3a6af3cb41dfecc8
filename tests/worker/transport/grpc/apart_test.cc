// Members of two hosts: they find each other by gRPC and then move to a connection of their own.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>

#include "base/check.h"
#include "base/tcp_address.h"
#include "tests/worker/driver/member_threads.h"
#include "tests/worker/store/mix.h"
#include "tests/worker/transport/apart_transport.h"
#include "tests/worker/transport/test_authority.h"
#include "worker/driver/driver.h"
#include "worker/links/host_link.h"
#include "worker/store/host_store.h"
#include "worker/transport/grpc/grpc_transport.h"

namespace grapevine::transport {
namespace {

using api::Encoding;
using ::testing::Each;

constexpr size_t kElements = 300'000;
constexpr size_t kChunk = 1 << 17;

struct Host {
  Host(MemberId id, GrpcOptions options, const std::shared_ptr<const TlsIdentity>& identity)
      : id(id), grpc(Make(std::move(options), identity)) {
    driver.SetIdentity({.job_uid = "job", .member = id, .layout_hash = 1});
    driver.Start();
  }

  static std::unique_ptr<GrpcTransport> Make(GrpcOptions options,
                                             const std::shared_ptr<const TlsIdentity>& identity) {
    options.name_space = "ns";
    options.greeting_timeout = 60s;
    if (identity != nullptr) options.identity = [identity] { return identity; };
    auto transport = GrpcTransport::Create(options);
    GRAPEVINE_CHECK(transport.ok());
    return *std::move(transport);
  }
  void Meet(const Host& peer, api::Side side) {
    driver.SetView({.epoch = 1,
                    .side = side,
                    .neighbours = {{.member = peer.id, .address = peer.grpc->address()}}});
  }
  std::vector<float> Weights() const {
    std::vector<float> weights(kElements);
    store.Read(weights);
    return weights;
  }

  int completed() const { return large + small; }

  const MemberId id;
  // Exchanges completed. Chunks are small on the connection. The first, in parts, counts as large.
  std::atomic<int> large = 0, small = 0;
  std::atomic<bool> has_connection = false;
  RealClock clock;
  std::unique_ptr<GrpcTransport> grpc;
  ApartTransport apart{*grpc};
  store::HostStore store{kElements, kChunk};
  links::HostLinkMaker link_maker{store};
  gossip::Driver driver{{.policy = {.encoding = Encoding::kBFloat16},
                         .least_timeout = 60s,
                         .on_exchange =
                             [this](const gossip::Exchange& exchange, Time) {
                               if (exchange.outcome() != gossip::Exchange::Outcome::kCompleted)
                                 return;
                               const bool is_small = exchange.chunk_elements() < kChunk;
                               ++(is_small && !exchange.terms().in_parts ? small : large);
                               has_connection = grpc->RoundTrip(exchange.terms().peer).has_value();
                             }},
                        apart,
                        store,
                        link_maker,
                        clock};
};

struct Network {
  const char* name;
  const char* host;  // that they listen at
  bool encrypted;
  const char* advertised = "";
};

bool Exists(const Network& network) {
  const char* const needed = *network.advertised == 0 ? network.host : network.advertised;
  return GrpcTransport::Create({.listen = HostPort(needed, 0)}).ok();
}

class ApartTest : public ::testing::TestWithParam<Network> {
 protected:
  void SetUp() override {
    if (!exists_) GTEST_SKIP() << "this machine has no " << GetParam().host;
  }
  std::shared_ptr<const TlsIdentity> Shown(MemberId id) const {
    return GetParam().encrypted ? authority_.Member(id) : nullptr;
  }

  void Meet() {
    active_.Meet(passive_, api::Side::kActive);
    passive_.Meet(active_, api::Side::kPassive);
  }
  // One, to its end on both sides.
  static void Exchange(Host& active, const Host& passive) {
    const int before = active.completed();
    active.driver.NoteStep();
    ASSERT_TRUE(Eventually(
        [&] { return active.completed() > before && active.completed() == passive.completed(); }));
  }

  const TestAuthority authority_;
  const bool exists_ = Exists(GetParam());
  const GrpcOptions options_ = exists_ ? GrpcOptions{.listen = std::string(GetParam().host) + ":0",
                                                     .advertised_host = GetParam().advertised}
                                       : GrpcOptions();
  Host active_{1, options_, Shown(1)}, passive_{2, options_, Shown(2)};
};

INSTANTIATE_TEST_SUITE_P(All, ApartTest,
                         ::testing::Values(Network{"InClear", "127.0.0.1", false},
                                           Network{"Encrypted", "127.0.0.1", true},
                                           Network{"OfIPv6", "[::1]", true},
                                           // As a pod's worker is told.
                                           Network{"OfPods", "0.0.0.0", true, "127.0.0.1"},
                                           Network{"OfIPv6Pods", "0.0.0.0", true, "::1"}),
                         [](const auto& test) { return test.param.name; });

TEST_P(ApartTest, TheyAverageOverAConnectionOfTheirOwnOnceItIsOpen) {
  Meet();
  int64_t sent = 0;
  for (bool up = true; active_.small < 3 && !HasFatalFailure(); up = !up) {
    store::MixIn(up ? active_.store : passive_.store, up ? 4 : -4);
    sent = active_.grpc->traffic().bytes_sent;
    Exchange(active_, passive_);
    EXPECT_THAT(active_.Weights(), Each(up ? 2 : 0));
    EXPECT_THAT(passive_.Weights(), Each(up ? 2 : 0));
  }
  EXPECT_GT(active_.large, 0);
  // In the job's encoding, and counted.
  EXPECT_GE(active_.grpc->traffic().bytes_sent - sent, 2 * kElements);
  EXPECT_LT(active_.grpc->traffic().bytes_sent - sent, 3 * kElements);
}

TEST_P(ApartTest, ThePolicyMayKeepThemOnGrpc) {
  for (Host* host : {&active_, &passive_}) {
    host->driver.SetPolicy({.transport = api::Transport::kGrpc});
  }
  Meet();
  active_.driver.SetStarved(true);
  ASSERT_TRUE(Eventually([&] { return active_.large > 100; }));
  EXPECT_EQ(active_.small, 0);
  for (Host* host : {&active_, &passive_}) host->driver.SetPolicy({});
  ASSERT_TRUE(Eventually([&] { return active_.small > 0; }));
  passive_.driver.SetPolicy({.transport = api::Transport::kGrpc});
  const int before = active_.large;
  ASSERT_TRUE(Eventually([&] { return active_.large > before + 10; }));
}

}  // namespace
}  // namespace grapevine::transport
