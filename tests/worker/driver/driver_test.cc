#include "worker/driver/driver.h"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <limits>
#include <numeric>
#include <random>

#include "base/log.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/short_tests.h"
#include "tests/worker/driver/member_threads.h"

namespace grapevine::gossip {
namespace {

using ::testing::HasSubstr;

TEST(Driver, OneExchangeLeavesBothMembersWithTheAverageInEveryChunk) {
  transport::Switch network;
  const wire::ChunkGrid grid{.elements = 20 * 1024 + 7, .chunk_elements = 1024};
  Members members = Make(network, 2, grid);
  Fill(*members[0], 1);
  Fill(*members[1], 2);
  const auto x = members[0]->Weights(), y = members[1]->Weights();
  StartAll(members);
  JoinCompletely(members, 1);
  members[0]->driver.NoteStep();
  ASSERT_TRUE(Eventually([&] {
    return members[0]->driver.counts().completed == 1 && members[1]->driver.counts().completed == 1;
  }));
  const auto a = members[0]->Weights(), b = members[1]->Weights();
  double distance_sq = 0, norm_sq = 0;
  for (size_t i = 0; i < grid.elements; ++i) {
    ASSERT_NEAR(a[i], (x[i] + y[i]) / 2, 1e-6) << i;
    ASSERT_NEAR(b[i], (x[i] + y[i]) / 2, 1e-6) << i;
    distance_sq += (x[i] - y[i]) * (x[i] - y[i]);
    norm_sq += x[i] * x[i];
  }
  const GossipCounts counts = members[0]->driver.counts();
  EXPECT_EQ(counts.begun.completed, 1);
  EXPECT_NEAR(counts.peer_distance, std::sqrt(distance_sq), 1e-3);
  EXPECT_NEAR(counts.weights_norm, std::sqrt(norm_sq), 1e-3);
  EXPECT_EQ(members[0]->store.mixes(), 1u);
  EXPECT_EQ(members[1]->driver.counts().begun.completed, 0);
  StopAll(members);
}

TEST(Driver, EveryEncodingMixesTowardsThePeerAndKeepsTheSum) {
  for (Encoding encoding : {Encoding::kBFloat16, Encoding::kInt8}) {
    transport::Switch network;
    const wire::ChunkGrid grid{.elements = 9000, .chunk_elements = 5000};
    Members members = Make(network, 2, grid, {.per_step = 1, .encoding = encoding});
    Fill(*members[0], 1);
    Fill(*members[1], 2);
    const auto x = members[0]->Weights(), y = members[1]->Weights();
    StartAll(members);
    JoinCompletely(members, 1);
    members[0]->driver.NoteStep();
    ASSERT_TRUE(Eventually([&] {
      return members[0]->driver.counts().completed == 1 &&
             members[1]->driver.counts().completed == 1;
    }));
    const auto a = members[0]->Weights(), b = members[1]->Weights();
    for (size_t i = 0; i < grid.elements; ++i) {
      ASSERT_NEAR(a[i], (x[i] + y[i]) / 2, 0.02) << i;
      ASSERT_NEAR(a[i] + b[i], x[i] + y[i], 1e-6) << i;
    }
    StopAll(members);
  }
}

// Two members with a model of three chunks, after their first exchange, which is in BFloat16.
Members AfterFirstExchange(transport::Switch& network, const wire::ExchangePolicy& policy) {
  Members members = Make(network, 2, {.elements = 1500, .chunk_elements = 512}, policy);
  StartAll(members);
  JoinCompletely(members, 1);
  members[0]->driver.NoteStep();
  EXPECT_TRUE(Eventually([&] { return members[0]->driver.counts().completed == 1; }));
  return members;
}

TEST(Driver, DeltasBringModelsTogetherThatAreFarOutOfTheirFirstReach) {
  for (const Encoding encoding : {Encoding::kDelta4, Encoding::kDelta3}) {
    transport::Switch network;
    Members members =
        AfterFirstExchange(network, {.encoding = encoding, .transport = api::Transport::kGrpc});
    Fill(*members[0], 1);
    Fill(*members[1], 2);
    const auto x = members[0]->Weights(), y = members[1]->Weights();
    members[0]->driver.SetStarved(true);
    ASSERT_TRUE(Eventually([&] { return members[0]->driver.counts().completed > 30; }));
    StopAll(members);
    const auto a = members[0]->Weights(), b = members[1]->Weights();
    size_t apart = 0;
    for (size_t i = 0; i < x.size(); ++i) {
      ASSERT_NEAR(a[i] + b[i], x[i] + y[i], 1e-5) << i;
      apart += std::abs(a[i] - b[i]) > 0.01;
    }
    EXPECT_LT(apart, x.size() / 20);
  }
}

TEST(Driver, WeightsThatAreNotFiniteAreNotSentAsADelta) {
  transport::Switch network;
  Members members = AfterFirstExchange(
      network, {.encoding = Encoding::kDelta3, .transport = api::Transport::kGrpc});
  members[1]->store.LoadWeights(0, std::vector<float>(512, NAN));
  members[0]->driver.NoteStep();
  ASSERT_TRUE(Eventually([&] { return members[0]->driver.counts().torn == 1; }));
  StopAll(members);
  EXPECT_EQ(members[0]->Weights(), std::vector<float>(1500));
}

// Wrong bytes are not mixed, nor are weights that are not finite.
TEST(Driver, ASpoiltChunkEndsTheExchange) {
  for (const bool changed : {true, false}) {
    transport::Switch network;
    MemberThread member(network, 1, {.elements = 100, .chunk_elements = 100});
    transport::InProcessTransport peer(network, "peer");
    peer.SetIdentity({.job_uid = "job", .member = 2, .layout_hash = 1});
    peer.SetAddress(1, member.transport.address());
    member.driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {{.member = 2}}});
    member.driver.Start();
    ASSERT_TRUE(Eventually([&] { return member.driver.counts().view_epoch == 1; }));
    const ExchangeId id{.active = 2, .counter = 1};
    std::vector<float> weights(100, 2), expected(100, changed ? 0 : 1);
    if (!changed) weights[7] = std::numeric_limits<float>::quiet_NaN();
    expected[7] = 0;
    const auto bytes = std::as_bytes(std::span(weights));
    peer.Send(1, {.header = {.kind = Kind::kOffer, .exchange = id}, .payload = {}});
    peer.Send(1, {.header = {.kind = Kind::kChunk,
                             .exchange = id,
                             .payload_bytes = 400,
                             .crc32c = wire::Crc32c(bytes) + (changed ? 1 : 0)},
                  .payload = {.pieces = {bytes}, .owner = nullptr}});
    EXPECT_TRUE(Eventually([&] { return member.driver.counts().torn == 1; }));
    EXPECT_EQ(member.Weights(), expected);
    member.driver.Stop(RealNow());
  }
}

// The bar: 10,000 exchanges among 8 members, gradients at random times, the sum stays what the
// gradients make it; by chunks, and through memory that members share.
class DriverByTest : public ::testing::TestWithParam<api::Transport> {};

TEST_P(DriverByTest, TheSumOfAllModelsIsTheSumOfAllGradientsOverManyExchanges) {
  const int64_t exchanges = ShortTests() ? 1'000 : 10'000;
  transport::Switch network;
  const wire::ChunkGrid grid{.elements = 4 * 256 + 3, .chunk_elements = 256};
  Members members = Make(network, 8, grid, {.transport = GetParam()});
  StartAll(members);
  JoinCompletely(members, 1);

  std::atomic<bool> stop = false;
  std::vector<std::vector<double>> applied(members.size(), std::vector<double>(grid.elements));
  std::vector<std::thread> trainers;
  trainers.reserve(members.size());
  for (size_t m = 0; m < members.size(); ++m) {
    trainers.emplace_back([&, m] {
      std::mt19937 random(static_cast<uint32_t>(m));
      std::uniform_real_distribution<float> gradient(-0.01f, 0.01f);
      while (!stop) {
        members[m]->store.Apply([&](size_t offset, std::span<float> w, std::span<float>) {
          for (size_t i = 0; i < w.size(); ++i) {
            const float before = w[i];
            w[i] += gradient(random);
            applied[m][offset + i] += static_cast<double>(w[i]) - static_cast<double>(before);
          }
        });
        members[m]->driver.NoteStep();
        std::this_thread::sleep_for(std::chrono::microseconds(random() % 300));
      }
    });
  }
  const auto completed = [&] {
    int64_t total = 0;
    for (const auto& member : members) total += member->driver.counts().begun.completed;
    return total;
  };
  const bool enough = Eventually([&] { return completed() >= exchanges; });
  stop = true;
  for (std::thread& trainer : trainers) trainer.join();
  StopAll(members);
  ASSERT_TRUE(enough) << completed();
  for (const auto& member : members) {
    EXPECT_EQ(member->driver.counts().torn, 0);
    EXPECT_EQ(member->driver.counts().rejected, 0);
  }
  std::vector<std::vector<float>> models;
  for (const auto& member : members) models.push_back(member->Weights());
  for (size_t i = 0; i < grid.elements; ++i) {
    double models_sum = 0, gradients_sum = 0;
    for (size_t m = 0; m < members.size(); ++m) {
      models_sum += static_cast<double>(models[m][i]);
      gradients_sum += applied[m][i];
    }
    ASSERT_NEAR(models_sum, gradients_sum, 1e-4 * std::max(1.0, std::abs(gradients_sum))) << i;
  }
}

INSTANTIATE_TEST_SUITE_P(All, DriverByTest,
                         ::testing::Values(api::Transport::kGrpc, api::Transport::kAuto),
                         [](const auto& choice) {
                           return choice.param == api::Transport::kGrpc ? "Chunks" : "Memory";
                         });

TEST(Driver, AfterBeginNoMoreNoExchangeBeginsOnEitherSide) {
  for (const size_t leaver : {0, 1}) {
    transport::Switch network;
    Members members = Make(network, 2, {.elements = 5000, .chunk_elements = 512});
    for (auto& member : members) member->driver.SetStarved(true);
    StartAll(members);
    JoinCompletely(members, 1);
    Driver& driver = members[leaver]->driver;
    ASSERT_TRUE(Eventually([&] { return driver.counts().completed > 0; }));
    driver.BeginNoMore();
    driver.SetStarved(true);
    // In force once the exchange under way has ended.
    driver.SetView({.epoch = 2,
                    .side = leaver == 0 ? Side::kActive : Side::kPassive,
                    .neighbours = {members[1 - leaver]->as_neighbour()}});
    ASSERT_TRUE(Eventually([&] { return driver.counts().view_epoch == 2; }));
    const int64_t completed = driver.counts().completed;
    if (leaver == 1) {
      const int64_t refused = members[0]->driver.counts().begun.refused;
      EXPECT_TRUE(Eventually([&] { return members[0]->driver.counts().begun.refused > refused; }));
    } else {
      std::this_thread::sleep_for(20ms);
    }
    EXPECT_EQ(driver.counts().completed, completed);
    StopAll(members);
  }
}

TEST(Driver, SaysWhyAPeerIsLostOrRejectedButNotEachTime) {
  ::testing::internal::CaptureStderr();
  ASSERT_TRUE(StartLog({}).ok());
  {
    transport::Switch network;
    MemberThread member(network, 1, {.elements = 100, .chunk_elements = 10});
    member.driver.Start();
    member.driver.SetStarved(true);
    member.driver.SetView(
        {.epoch = 1, .side = Side::kActive, .neighbours = {{.member = 2, .address = "nowhere"}}});
    ASSERT_TRUE(Eventually([&] { return member.driver.counts().begun.timed_out >= 2; }));
    transport::InProcessTransport stranger(network, "stranger");
    stranger.SetIdentity({.job_uid = "theirs", .member = 3, .layout_hash = 1});
    stranger.SetAddress(1, member.transport.address());
    for (int i = 0; i < 2; ++i) stranger.Send(1, {.header = {.kind = Kind::kOffer}, .payload = {}});
    EXPECT_TRUE(Eventually([&] { return member.driver.counts().rejected == 2; }));
  }
  const std::string log = ::testing::internal::GetCapturedStderr();
  EXPECT_EQ(std::count(log.begin(), log.end(), '\n'), 2) << log;
  EXPECT_THAT(log, HasSubstr("member 2 is unreachable: nobody is at the peer's address"));
  EXPECT_THAT(log, HasSubstr("rejected member 3: a hello of another job"));
}

TEST(Driver, AMemberThatDiesInTheMiddleHoldsNobodyUp) {
  transport::Switch network;
  Members members = Make(network, 4, {.elements = 1 << 20, .chunk_elements = 1 << 14});
  for (auto& member : members) member->driver.SetStarved(true);
  StartAll(members);
  JoinCompletely(members, 1);
  ASSERT_TRUE(Eventually([&] { return members[0]->driver.counts().completed > 0; }));
  members[3].reset();
  const int64_t before = members[0]->driver.counts().completed;
  EXPECT_TRUE(Eventually([&] { return members[0]->driver.counts().completed > before + 5; }));
  members.pop_back();
  StopAll(members);
}

// Whoever stands still for longer than the other's timeout tears the exchange and with it the
// link, which each end sees at another moment.
TEST(Driver, AMemberThatStoodStillIsLinkedAgain) {
  transport::Switch network;
  const wire::ChunkGrid grid{.elements = 100'000, .chunk_elements = 10'000};
  Members members;
  for (MemberId id : {1, 2}) {
    members.push_back(std::make_unique<MemberThread>(network, id, grid, wire::ExchangePolicy{},
                                                     /*least_timeout=*/50ms));
    members.back()->driver.SetStarved(true);
  }
  StartAll(members);
  JoinCompletely(members, 1);
  // An exchange by chunks sends the whole model.
  const auto linked = [&] {
    const int64_t bytes = members[0]->transport.traffic().bytes_sent;
    const int64_t completed = members[0]->driver.counts().completed;
    return Eventually([&] { return members[0]->driver.counts().completed >= completed + 3; }) &&
           members[0]->transport.traffic().bytes_sent - bytes < 100'000;
  };
  ASSERT_TRUE(Eventually(linked));
  for (const size_t still : {0, 1, 0, 1}) {
    members[still]->store.Apply([](size_t offset, std::span<float>, std::span<float>) {
      if (offset == 0) std::this_thread::sleep_for(std::chrono::milliseconds(200));
    });
    ASSERT_TRUE(Eventually(linked)) << still;
  }
  StopAll(members);
}

TEST(Driver, OnceIdleIsToldTheStoreStaysAsItIsButItsStateIsServed) {
  transport::Switch network;
  Members members = Make(network, 3, {.elements = 100'000, .chunk_elements = 512});
  Fill(*members[0], 1);
  StartAll(members);
  members.back()->driver.SetView({.epoch = 1, .side = Side::kPassive, .neighbours = {}});
  Members pair;
  for (int i = 0; i < 2; ++i) {
    pair.push_back(std::move(members.front()));
    members.erase(members.begin());
  }
  JoinCompletely(pair, 1);
  for (auto& member : pair) member->driver.Finish();
  ASSERT_TRUE(Eventually([&] { return pair[1]->driver.counts().completed > 3; }));
  std::atomic<bool> idle = false;
  pair[1]->driver.Idle([&] { idle = true; });
  ASSERT_TRUE(Eventually([&] { return idle.load(); }));
  const auto weights = pair[1]->Weights();
  const int64_t completed = pair[1]->driver.counts().completed;
  // It answers the offers that go on coming.
  const int64_t refused = pair[0]->driver.counts().begun.refused;
  ASSERT_TRUE(Eventually([&] { return pair[0]->driver.counts().begun.refused > refused + 1; }));
  std::atomic<bool> copied = false;
  members[0]->driver.CopyState({pair[1]->as_neighbour()}, members[0]->store,
                               [&](const absl::Status& s) {
                                 EXPECT_TRUE(s.ok()) << s;
                                 copied = true;
                               });
  ASSERT_TRUE(Eventually([&] { return copied.load(); }));
  EXPECT_EQ(members[0]->Weights(), weights);
  EXPECT_EQ(pair[1]->Weights(), weights);
  EXPECT_EQ(pair[1]->driver.counts().completed, completed);
  StopAll(pair);
  StopAll(members);
}

TEST(Driver, AfterFinishBothSettleAndANewIdentityBeginsAnew) {
  transport::Switch network;
  Members members = Make(network, 2, {.elements = 5000, .chunk_elements = 512},
                         {.per_step = 0, .encoding = Encoding::kInt8});
  Fill(*members[0], 1);
  StartAll(members);
  JoinCompletely(members, 5);
  for (auto& member : members) member->driver.Finish();
  EXPECT_TRUE(Eventually(
      [&] { return members[0]->driver.counts().settled && members[1]->driver.counts().settled; }));
  EXPECT_EQ(members[0]->driver.counts().view_epoch, 5u);
  members[0]->driver.SetIdentity({.job_uid = "job", .member = 11, .layout_hash = 1});
  EXPECT_TRUE(Eventually([&] {
    const GossipCounts counts = members[0]->driver.counts();
    return !counts.settled && counts.view_epoch == 0;
  }));
  StopAll(members);
}

}  // namespace
}  // namespace grapevine::gossip
