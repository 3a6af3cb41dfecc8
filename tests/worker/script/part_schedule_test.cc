#include "worker/script/part_schedule.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

constexpr uint32_t kScheduled = 400;
constexpr double kPlannedShare = 0.05;  // 20 chunks

struct Followed {
  int oldest_change = 0;  // steps from the copy of a chunk until the script adds its change
  int oldest_chunk = 0;   // in the store
  size_t largest = 0, copied = 0, returned = 0;
};

// 1000 steps, after 100 that do not count. The exchange moves by `speed` chunks in each.
Followed Follow(double speed) {
  PartSchedule schedule(kScheduled);
  std::vector<int> copied_at(kScheduled), mixed_of(kScheduled);
  Followed found;
  double position = 0;
  Chunks part;
  for (int step = 0; step < 1100; ++step) {
    if (step == 100) found = {};
    std::set<uint32_t> mixed;
    for (int tick = 0; tick < 1000; ++tick) {  // from one hand back to the next
      if (tick == 900) {
        schedule.NoteMerged(part);
        for (const uint32_t chunk : part) copied_at[chunk] = step;
      }
      if (speed == 0) continue;
      position = std::fmod(position + speed / 1000, kScheduled);
      const auto chunk = static_cast<uint32_t>(position);
      mixed.insert(chunk);
      mixed_of[chunk] = copied_at[chunk];
    }
    const Chunks changed = schedule.TakeChanged({mixed.begin(), mixed.end()},
                                                static_cast<uint32_t>(position), kPlannedShare);
    for (const uint32_t chunk : changed) {
      found.oldest_change = std::max(found.oldest_change, step + 1 - mixed_of[chunk]);
    }
    found.returned += changed.size();
    part = schedule.Next(static_cast<uint32_t>(position), kPlannedShare);
    found.oldest_chunk = std::max(found.oldest_chunk, step - std::ranges::min(copied_at));
    found.largest = std::max(found.largest, part.size());
    found.copied += part.size();
  }
  return found;
}

TEST(PartSchedule, AChangeIsAtMostThreeStepsOld) {
  for (const double speed : {0.1, 1.0, 7.5, 20.0, 28.0, 400.0}) {
    EXPECT_LE(Follow(speed).oldest_change, 3) << speed;
  }
}

TEST(PartSchedule, CopiesEachChunkOnceInACycle) {
  for (const double speed : {20, 400}) {
    EXPECT_NEAR(Follow(speed).copied, 20'000, 100) << speed;
    EXPECT_NEAR(Follow(speed).returned, 20'500, 500) << "a chunk may be mixed in two steps";
  }
}

TEST(PartSchedule, EachChunkHasItsTurnWhateverExchangesDo) {
  for (const double speed : {0.0, 0.1, 100.0, 400.0}) {
    const Followed found = Follow(speed);
    EXPECT_LE(found.oldest_chunk, 1.5 * PartSchedule::kMostCycles / kPlannedShare) << speed;
    EXPECT_LE(found.largest, 40u) << speed;
  }
}

}  // namespace
}  // namespace grapevine::script
