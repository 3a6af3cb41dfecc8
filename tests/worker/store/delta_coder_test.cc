#include "worker/store/delta_coder.h"

#include <array>
#include <cmath>
#include <random>
#include <vector>

#include "gtest/gtest.h"
#include "worker/store/host_store.h"
#include "worker/wire/delta.h"

namespace grapevine::store {
namespace {

constexpr size_t kChunk = 4096;
constexpr api::Encoding kEncoding = api::Encoding::kDelta4;

class DeltaCoderTest : public testing::Test {
 protected:
  struct Member {
    HostStore store{2 * kChunk, kChunk};
    DeltaCoder coder{store, SIZE_MAX, kChunk};
    std::vector<std::byte> sent;
  };

  void Train(float common, float deviation) {
    for (Member& member : members_) {
      member.store.Apply([&](size_t, std::span<float> weights, std::span<float>) {
        for (float& weight : weights) weight += common + deviation * normal_(random_);
      });
    }
  }

  double Distance(uint32_t chunk) const {
    std::vector<float> a(kChunk), b(kChunk);
    members_[0].store.Snapshot(chunk, a);
    members_[1].store.Snapshot(chunk, b);
    double sum = 0;
    for (size_t i = 0; i < kChunk; ++i) sum += std::abs(a[i] - b[i]);
    return sum;
  }

  void SendScales(uint32_t chunk) {
    for (Member& member : members_) {
      const auto scales = std::as_bytes(member.coder.ScalesOf({chunk, chunk + 1}, kChunk));
      member.sent.assign(scales.begin(), scales.end());
    }
  }

  // Returns the share of the distance that is left.
  double Mix(uint32_t chunk) {
    const double before = Distance(chunk);
    const wire::Range range{.offset = chunk * kChunk, .elements = kChunk};
    for (const int i : {0, 1}) {
      const std::span<const std::byte> peer = members_[1 - i].sent;
      members_[i].coder.Agree({chunk, chunk + 1}, kChunk, {&peer, 1});
    }
    for (Member& member : members_) {
      member.sent.resize(wire::DeltaBytes(kEncoding, kChunk));
      member.coder.Encode(range, {.encoding = kEncoding}, member.sent);
    }
    for (const int i : {0, 1}) {
      members_[i].coder.Mix(range, kEncoding, members_[i].sent, members_[1 - i].sent);
    }
    return Distance(chunk) / before;
  }

  double Exchange(uint32_t chunk) {
    SendScales(chunk);
    return Mix(chunk);
  }

  std::array<Member, 2> members_;
  std::mt19937 random_{1};
  std::normal_distribution<float> normal_;
};

TEST_F(DeltaCoderTest, AveragesWeightsThatHaveMovedFarWithinTheirNextTurn) {
  Train(0, 0.1f);
  EXPECT_GT(Exchange(0), 0.9);
  Train(0, 1);
  EXPECT_LT(Exchange(1), 0.3);
  EXPECT_LT(Exchange(0), 0.3);
}

TEST_F(DeltaCoderTest, IgnoresTheMovementOnceAScaleIsKnown) {
  Train(0, 2e-4f);
  EXPECT_LT(Exchange(0), 0.5);
  Train(1, 2e-4f);
  EXPECT_LT(Exchange(0), 0.5);
}

TEST_F(DeltaCoderTest, UsesTheScalesThatItHasSentAlthoughTheWeightsMoveOn) {
  SendScales(0);
  Train(1, 2e-4f);
  EXPECT_LT(Mix(0), 0.5);
}

}  // namespace
}  // namespace grapevine::store
