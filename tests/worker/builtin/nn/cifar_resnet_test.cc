#include <gtest/gtest.h>

#include "tests/reference_backend/reference_backend.h"
#include "worker/builtin/nn/models.h"

namespace grapevine::nn {
namespace {

TEST(CifarResnetTest, HasThePublishedSize) {
  const auto backend = backend::reference::MakeBackend();
  const auto network = MakeResnet20({1, 3, 32, 32}, 10, *backend);
  ASSERT_TRUE(network.ok()) << network.status();
  const store::ParameterLayout& layout = (*network)->layout();
  EXPECT_EQ(layout.trained_size, 269'722u);  // 0.27 M in the paper's table 6
  EXPECT_EQ(layout.decayed_size, 269'722u - 2 * 688 - 10);
  EXPECT_EQ(layout.size, 269'722u + 2 * 688);
  const auto deeper = MakeResnet56({1, 3, 32, 32}, 10, *backend);
  ASSERT_TRUE(deeper.ok()) << deeper.status();
  EXPECT_EQ((*deeper)->layout().trained_size, 853'018u);  // 0.85 M there
}

TEST(CifarResnetTest, TakesAnyImageSize) {
  const auto backend = backend::reference::MakeBackend();
  for (const auto& [height, width] : {std::pair(1, 1), std::pair(5, 7), std::pair(64, 3)}) {
    const auto network = MakeResnet20({1, 1, height, width}, 4, *backend);
    ASSERT_TRUE(network.ok()) << network.status();
    EXPECT_EQ((*network)->logits_shape(), (backend::Shape{1, 4, 1, 1}));
  }
}

}  // namespace
}  // namespace grapevine::nn
