#include "worker/script/shared_buffer.h"

#include <cmath>
#include <future>
#include <limits>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

bool IsFinite(const UpdateNorms& norms) { return std::isfinite(norms.update); }

// All weights are 1, in the store and in the script, which owns the buffer.
class SharedBufferTest : public testing::Test {
 protected:
  explicit SharedBufferTest(size_t elements = 2) : weights_(elements), store_(elements, elements) {
    store_.Load(std::vector<float>(elements, 1));
    buffer_.WriteWeights();
  }

  float FirstInStore() const {
    std::vector<float> values(store_.elements());
    store_.Read(values);
    return values[0];
  }

  std::vector<float> weights_;
  store::HostStore store_;
  std::promise<void> pass_done_;
  SharedBuffer buffer_{weights_, weights_.size(), store_, [this] { pass_done_.set_value(); }};
};

TEST_F(SharedBufferTest, MergesAnUpdateAndWritesWhatAnExchangeHasChanged) {
  weights_[0] = 4;

  buffer_.Merge(/*is_part=*/false, 3, IsFinite, [] {});
  EXPECT_EQ(buffer_.update().steps, 3);
  EXPECT_EQ(FirstInStore(), 4);

  store_.LoadWeights(0, std::vector<float>{6, 1});  // an exchange
  buffer_.WriteChanges(Time(), 0, [] {});
  EXPECT_EQ(weights_, (std::vector<float>{2, 0}));
}

TEST_F(SharedBufferTest, DiscardsAnUpdateThatIsNotAccepted) {
  weights_[0] = std::numeric_limits<float>::quiet_NaN();
  buffer_.Merge(/*is_part=*/false, 1, IsFinite, [] {});
  EXPECT_TRUE(buffer_.update().discarded);
  buffer_.WriteWeights();
  EXPECT_EQ(weights_, (std::vector<float>{1, 1}));
}

TEST(SharedBufferInPartsTest, AScriptThatHasPausedGetsAllChangesAtOnce) {
  for (const auto& [away, chunks] : {std::pair(1s, 4u), std::pair(30s, 16u)}) {
    store::HostStore store(16, 1);
    std::vector<float> weights(16);
    SharedBuffer buffer(weights, weights.size(), store, [] {});
    buffer.PlanNext(Time(), {.cycle = 8, .part = 0.125});
    const std::vector<float> own{0}, peer{2};
    const auto arrived = std::as_bytes(std::span(peer));
    for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
      store.Mix(store.grid().RangeOf(chunk), api::Encoding::kFloat32, std::as_bytes(std::span(own)),
                {&arrived, 1});
    }
    buffer.Merge(/*is_part=*/true, 1, IsFinite, [] {});
    buffer.WriteChanges(Time() + away, 0, [] {});
    EXPECT_EQ(buffer.written().value().size(), chunks);
  }
}

class LargeSharedBufferTest : public SharedBufferTest {
 protected:
  LargeSharedBufferTest() : SharedBufferTest(BackgroundPass::kLeastElements) {}
};

TEST_F(LargeSharedBufferTest, IsBusyUntilItsOwnerFinishesThePass) {
  weights_[0] = 4;
  int calls = 0;
  buffer_.Merge(/*is_part=*/false, 1, IsFinite, [&] { ++calls; });
  pass_done_.get_future().wait();
  EXPECT_EQ(calls, 0);
  buffer_.FinishPass();
  buffer_.FinishPass();
  EXPECT_EQ(calls, 1);
  EXPECT_EQ(FirstInStore(), 4);

  pass_done_ = {};
  buffer_.WriteChanges(Time(), 0, [&] { ++calls; });
  buffer_.FinishPass();
  EXPECT_EQ(calls, 2);
}

}  // namespace
}  // namespace grapevine::script
