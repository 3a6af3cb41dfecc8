#include "worker/store/host_store.h"

#include <atomic>
#include <cstdint>
#include <numeric>
#include <thread>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/worker/store/mix.h"

namespace grapevine::store {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;

std::vector<float> Counting(size_t n, float from) {
  std::vector<float> values(n);
  std::iota(values.begin(), values.end(), from);
  return values;
}

TEST(HostStoreTest, ApplyGoesThroughAllChunksInOrderWithTheirOffsets) {
  HostStore store(10, 4);
  std::vector<size_t> offsets;
  store.Apply([&](size_t offset, std::span<float> weights, std::span<float> momentum) {
    ASSERT_EQ(weights.size(), momentum.size());
    offsets.push_back(offset);
    for (size_t i = 0; i < weights.size(); ++i) weights[i] += static_cast<float>(offset + i);
    momentum[0] = 7;
  });
  EXPECT_THAT(offsets, ElementsAre(0, 4, 8));
  std::vector<float> all(10);
  store.Read(all);
  EXPECT_EQ(all, Counting(10, 0));
}

TEST(HostStoreTest, ChunksLieOnCacheLines) {
  HostStore store(10, 3);
  store.Apply([](size_t, std::span<float> weights, std::span<float> momentum) {
    EXPECT_EQ(reinterpret_cast<uintptr_t>(weights.data()) % 64, 0u);
    EXPECT_EQ(reinterpret_cast<uintptr_t>(momentum.data()) % 64, 0u);
  });
}

TEST(HostStoreTest, NothingIsBlockedWhileNobodyIsInTheWay) {
  HostStore store(100, 10);
  std::vector<float> all(100);
  for (int i = 0; i < 100; ++i) {
    store.Read(all);
    store.Apply([](size_t, std::span<float>, std::span<float>) {});
  }
  EXPECT_EQ(store.blocked(), Duration::zero());
}

TEST(HostStoreTest, WaitingForAnotherIsMeasured) {
  HostStore store(4, 4);
  std::jthread other([&](const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      store.Apply(
          [](size_t, std::span<float>, std::span<float>) { std::this_thread::sleep_for(1ms); });
    }
  });
  std::vector<float> all(4);
  // Who is not scheduled in time does not find the other in the way.
  const Time deadline = std::chrono::steady_clock::now() + 60s;
  while (store.blocked() == Duration::zero() && std::chrono::steady_clock::now() < deadline) {
    store.Read(all);
  }
  EXPECT_GT(store.blocked(), Duration::zero());
}

TEST(HostStoreTest, PiecesCoverEveryWeightOnceAndCrossNoChunk) {
  HostStore store(25, 10);
  std::vector<float> ramp(25);
  std::iota(ramp.begin(), ramp.end(), 0.0f);
  store.Load(ramp);
  for (const size_t most : {1, 4, 5, 10, 100}) {
    std::vector<float> read;
    wire::Range piece;
    for (size_t at = 0; (piece = store.grid().PieceAt(at, most)).elements > 0;
         at += piece.elements) {
      EXPECT_LE(piece.offset % 10 + piece.elements, 10u);
      EXPECT_LE(piece.elements, most);
      std::vector<float> values(piece.elements);
      store.Encode(piece, api::Encoding::kFloat32, std::as_writable_bytes(std::span(values)));
      read.insert(read.end(), values.begin(), values.end());
    }
    EXPECT_EQ(read, ramp) << most;
  }
}

TEST(HostStoreTest, NoUpdateIsLostBetweenTrainerAndMixer) {
  constexpr size_t kElements = 1000;
  constexpr int kRounds = 500;
  HostStore store(kElements, 64);
  {
    std::jthread trainer([&] {
      for (int i = 0; i < kRounds; ++i) {
        store.Apply([](size_t, std::span<float> weights, std::span<float>) {
          for (float& w : weights) w += 1;
        });
      }
    });
    std::jthread mixer([&] {
      for (int i = 0; i < kRounds; ++i) MixIn(store, 2);
    });
  }
  std::vector<float> all(kElements);
  store.Read(all);
  EXPECT_THAT(all, Each(3.0f * kRounds));
}

TEST(HostStoreTest, ASnapshotOfAChunkIsOfOneMoment) {
  HostStore store(256, 256);
  std::atomic<bool> stop = false;
  std::jthread writer([&] {
    while (!stop) MixIn(store, 1);
  });
  std::vector<float> seen(256);
  for (int i = 0; i < 2000; ++i) {
    store.Snapshot(0, seen);
    ASSERT_THAT(seen, Each(seen[0]));
  }
  stop = true;
}

}  // namespace
}  // namespace grapevine::store
