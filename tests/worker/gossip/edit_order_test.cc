#include "worker/gossip/edit_order.h"

#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

EditOrder At(uint32_t step, uint32_t edit = 0) {
  EditOrder order;
  for (uint32_t each = 1; each <= step; ++each) {
    if (each == edit) order.OnEdit(each);
    order.OnHandOver(each);
  }
  return order;
}

TEST(EditOrder, AnEditWaitsForThePeersEditOrForItsLaterSteps) {
  EXPECT_TRUE(At(50).MayMixWith(At(1)));
  EXPECT_FALSE(At(50, 50).MayMixWith(At(40)));
  EXPECT_FALSE(At(51).MayMixWith(At(60, 50)));
  EXPECT_TRUE(At(51, 51).MayMixWith(At(60, 50)));
  EXPECT_TRUE(At(54).MayMixWith(At(50, 50)));
  EXPECT_FALSE(At(45, 20).MayMixWith(At(50, 50))) << "that was another edit";
}

TEST(EditOrder, ASlowWorkerThatSkipsTheStepMayStillEdit) {
  EditOrder slow = At(45);
  slow.OnHandOver(60);
  EXPECT_FALSE(slow.MayMixWith(At(60, 50)));
  slow.OnHandOver(75);
  EXPECT_TRUE(slow.MayMixWith(At(75, 50)));
}

TEST(EditOrder, NobodyWaitsForEver) {
  EXPECT_TRUE(At(51 + EditOrder::kMostSteps, 50).MayMixWith(At(1)));
}

}  // namespace
}  // namespace grapevine::gossip
