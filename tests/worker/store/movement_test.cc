#include "worker/store/movement.h"

#include <algorithm>
#include <limits>
#include <vector>

#include "gtest/gtest.h"
#include "worker/store/host_store.h"

namespace grapevine::store {
namespace {

TEST(MovementTest, DoesNotAttributeTheMovementOfATensorToItsNeighbours) {
  HostStore store(1 << 20, 1 << 16);
  std::vector<float> weights(store.elements(), 3);
  store.Load(weights);
  const Movement movement(store);
  std::ranges::fill(weights, 3.25f);
  std::fill_n(weights.begin() + 100'000, 100'000, -5.0f);
  store.Load(weights);
  EXPECT_EQ(movement.Near(150'000), 8);
  for (const size_t element : {0, 99'999, 200'000, (1 << 20) - 1}) {
    EXPECT_EQ(movement.Near(element), 0.25f) << element;
  }
}

TEST(MovementTest, IsZeroForWeightsThatAreNotFinite) {
  HostStore store(259, 5);
  const Movement movement(store);
  store.Load(std::vector(store.elements(), std::numeric_limits<float>::quiet_NaN()));
  EXPECT_EQ(movement.Near(0), 0);
  EXPECT_EQ(movement.Near(258), 0);
}

}  // namespace
}  // namespace grapevine::store
