#include <algorithm>
#include <atomic>
#include <cmath>
#include <memory>
#include <span>
#include <thread>
#include <vector>

#include "gtest/gtest.h"
#include "tests/worker/driver/member_threads.h"
#include "worker/driver/tree_driver.h"

namespace grapevine::gossip {
namespace {

constexpr wire::ExchangePolicy kTogether{.pace = wire::Pace::kEveryone, .per_step = 0};
constexpr wire::ChunkGrid kTreeGrid{.elements = 5000, .chunk_elements = 512};

// Members 1 to 4: 1 above 2 and 4, 2 above 3.
const std::vector<TreePlace> kTree{
    {.below = {2, 4}}, {.above = 1, .below = {3}}, {.above = 2}, {.above = 1}};

Members FourInATree(transport::Switch& network, const wire::ExchangePolicy& policy = kTogether) {
  Members members;
  for (MemberId id = 1; id <= 4; ++id) {
    members.push_back(std::make_unique<MemberThread>(network, id, kTreeGrid, policy,
                                                     /*least_timeout=*/60s));
    MemberThread& member = *members.back();
    member.store.Load(std::vector<float>(kTreeGrid.elements, static_cast<float>(id)));
    member.driver.SetStarved(false);
    member.driver.SetResting(false);
    member.driver.Start();
  }
  for (size_t i = 0; i < members.size(); ++i) {
    View view{.epoch = 1,
              .side = i % 2 == 0 ? Side::kActive : Side::kPassive,
              .neighbours = {},
              .tree = kTree[i]};
    for (size_t j = 0; j < members.size(); ++j) {
      if (i % 2 != j % 2) view.neighbours.push_back(members[j]->as_neighbour());
    }
    members[i]->driver.SetView(std::move(view));
  }
  for (auto& member : members) {
    EXPECT_TRUE(Eventually([&] { return member->driver.counts().view_epoch == 1; }));
  }
  return members;
}

TEST(Pacer, TheTrainerGoesOnWithTheMeanOfAll) {
  transport::Switch network;
  Members members = FourInATree(network);
  std::vector<std::thread> trainers;
  std::atomic<int> wrong = 0;
  for (auto& member : members) {
    trainers.emplace_back([&member, &wrong] {
      for (int step = 1; step <= 50; ++step) {
        // Everyone adds its own id, so the mean grows by the mean of the ids.
        member->store.Apply([&](size_t, std::span<float> weights, std::span<float>) {
          for (float& weight : weights) weight += static_cast<float>(member->id);
        });
        member->driver.NoteStep();
        member->driver.AwaitExchanges();
        for (const float weight : member->Weights()) {
          if (std::abs(weight - 2.5f * static_cast<float>(step + 1)) > 1e-3f) ++wrong;
        }
      }
      member->driver.SetResting(true);
    });
  }
  for (std::thread& trainer : trainers) trainer.join();
  EXPECT_EQ(wrong, 0);
  for (auto& member : members) {
    EXPECT_TRUE(Eventually([&] { return member->driver.counts().averages == 50; }));
    EXPECT_EQ(member->driver.counts().missed_averages, 0);
  }
  for (auto& member : members) member->driver.Stop(RealNow() + 10s);
}

TEST(Pacer, NoStepPassesBeforeAnExchangeWithEachNeighbour) {
  constexpr int kSteps = 200;
  transport::Switch network;
  Members members = FourInATree(
      network,
      {.pace = wire::Pace::kNeighbours, .per_step = 0, .transport = api::Transport::kGrpc});
  std::vector<std::thread> trainers;
  for (auto& member : members) {
    trainers.emplace_back([&member] {
      for (int step = 0; step < kSteps; ++step) {
        member->driver.NoteStep();
        member->driver.AwaitExchanges();
      }
      member->driver.SetResting(true);
    });
  }
  for (std::thread& trainer : trainers) trainer.join();
  for (auto& member : members) {
    EXPECT_TRUE(Eventually([&] { return member->driver.counts().completed >= 2 * kSteps; }));
  }
  for (auto& member : members) member->driver.Stop(RealNow() + 10s);
}

TEST(Neighbours, AverageTheirMomentumIfBothCan) {
  for (const auto choice : {api::Transport::kGrpc, api::Transport::kAuto}) {
    for (const MemberId unable : {0, 1, 2}) {
      transport::Switch network;
      Members members;
      for (MemberId id = 1; id <= 2; ++id) {
        const wire::ExchangePolicy policy{.pace = wire::Pace::kNeighbours,
                                          .momentum = id != unable,
                                          .per_step = 0,
                                          .transport = choice};
        members.push_back(std::make_unique<MemberThread>(network, id, kTreeGrid, policy));
        members.back()->driver.Start();
      }
      JoinCompletely(members, 1);
      // Each round is one exchange. With kAuto the later ones go through shared memory.
      for (int round = 1; round <= 10; ++round) {
        for (auto& member : members) {
          member->store.Apply([&](size_t, std::span<float> weights, std::span<float> momentum) {
            std::ranges::fill(weights, static_cast<float>(member->id));
            std::ranges::fill(momentum, static_cast<float>(10 * member->id));
          });
        }
        for (const bool resting : {true, false}) members[0]->driver.SetResting(resting);
        for (auto& member : members) {
          ASSERT_TRUE(Eventually([&] { return member->driver.counts().completed == round; }));
          EXPECT_NEAR(member->driver.counts().peer_distance, std::sqrt(5000), 1e-3);
          const auto expected = static_cast<float>(unable == 0 ? 15 : 10 * member->id);
          member->store.Apply([&](size_t, std::span<float> weights, std::span<float> momentum) {
            EXPECT_EQ(std::ranges::count(weights, 1.5f), std::ssize(weights));
            EXPECT_EQ(std::ranges::count(momentum, expected), std::ssize(momentum));
          });
        }
      }
    }
  }
}

// Exchanges would need many rounds, and compare each neighbour.
TEST(Pacer, AtTheEndOneAverageMakesAllModelsEqual) {
  for (const wire::ExchangePolicy& policy :
       {wire::ExchangePolicy{.transport = api::Transport::kGrpc}, kTogether}) {
    transport::Switch network;
    Members members = FourInATree(network, policy);
    for (size_t i = 0; i < members.size(); ++i) {
      members[i]->driver.SetResting(true);
      members[i]->driver.Finish(kTree[i]);
      std::this_thread::sleep_for(3ms);
    }
    for (auto& member : members) {
      EXPECT_TRUE(Eventually([&] { return member->driver.counts().equal_members == 4; }));
      EXPECT_TRUE(member->driver.counts().settled);
      EXPECT_EQ(member->driver.counts().completed, 0);
      for (const float weight : member->Weights()) ASSERT_FLOAT_EQ(weight, 2.5f);
    }
    for (auto& member : members) member->driver.Stop(RealNow() + 10s);
  }
}

TEST(Pacer, ExchangesMakeModelsEqualIfTheAverageFails) {
  transport::Switch network;
  Members members = FourInATree(network, {.transport = api::Transport::kGrpc});
  members.erase(members.begin() + 1);  // member 2, which is above 3
  for (auto& member : members) member->driver.Finish(kTree[member->id - 1]);
  const auto equal = [&] {
    const std::vector<float> first = members[0]->Weights();
    const auto near = [](float a, float b) { return std::abs(a - b) < 1e-5f; };
    return std::ranges::all_of(members, [&](const auto& member) {
      return member->driver.counts().completed > 0 &&
             std::ranges::equal(member->Weights(), first, near);
    });
  };
  EXPECT_TRUE(Eventually(equal));
  for (auto& member : members) member->driver.Stop(RealNow() + 10s);
  for (auto& member : members) {
    for (const float weight : member->Weights()) {
      ASSERT_NEAR(weight, (1 + 3 + 4) / 3.0f, 1e-4f) << member->id;
    }
  }
}

TEST(Pacer, TheLastAverageGoesOnWithoutAMemberThatIsRemoved) {
  transport::Switch network;
  Members members = FourInATree(network, {.transport = api::Transport::kGrpc});
  for (size_t i = 0; i < 3; ++i) members[i]->driver.Finish(kTree[i]);  // 4 is silent
  for (const size_t i : {0, 2}) {
    members[i]->driver.SetView(
        {.epoch = 2, .side = Side::kActive, .neighbours = {members[1]->as_neighbour()}});
  }
  for (size_t i = 0; i < 3; ++i) {
    EXPECT_TRUE(Eventually([&] { return members[i]->driver.counts().equal_members == 3; })) << i;
  }
  for (auto& member : members) member->driver.Stop(RealNow() + 10s);
}

TEST(Pacer, StopLetsATrainerThatWaitsGoOn) {
  transport::Switch network;
  Members members = FourInATree(network);
  std::thread trainer([&] {
    members[1]->driver.NoteStep();
    members[1]->driver.AwaitExchanges();
  });
  std::this_thread::sleep_for(20ms);
  for (auto& member : members) member->driver.Stop(RealNow());
  trainer.join();
  members[2]->driver.NoteStep();
  members[2]->driver.AwaitExchanges();
}

}  // namespace
}  // namespace grapevine::gossip
