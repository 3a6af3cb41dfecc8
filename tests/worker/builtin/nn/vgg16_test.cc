#include <gtest/gtest.h>

#include "tests/reference_backend/reference_backend.h"
#include "worker/builtin/nn/models.h"

namespace grapevine::nn {
namespace {

TEST(Vgg16Test, HasThePublishedConvolutions) {
  const auto backend = backend::reference::MakeBackend();
  const auto network = MakeVgg16({1, 3, 32, 32}, 10, *backend);
  ASSERT_TRUE(network.ok()) << network.status();
  // Table 2 of the paper without its linear layers: 14.7 M.
  constexpr size_t kConvolutions = 14'710'464, kNormalisations = 2 * 4224, kLinear = 512 * 10 + 10;
  EXPECT_EQ((*network)->layout().trained_size, kConvolutions + kNormalisations + kLinear);
  EXPECT_FALSE(MakeVgg16({1, 3, 31, 32}, 10, *backend).ok());
}

}  // namespace
}  // namespace grapevine::nn
