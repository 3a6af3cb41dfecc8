#include "worker/gossip/parting.h"

#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"

namespace grapevine::gossip {
namespace {

size_t ExchangeAll(Parting& parting, Time begun) {
  return parting.OnCompleted(begun, 0, 10, {{kPeer, "a"}});
}

TEST(Parting, CountsThePartsThatAreExchangedAfterTheLastStep) {
  Parting parting;
  EXPECT_EQ(ExchangeAll(parting, kNow), 0u);
  parting.Begin(kNow + 1s);
  EXPECT_EQ(ExchangeAll(parting, kNow), 0u);
  EXPECT_EQ(parting.OnCompleted(kNow + 1s, 4, 10, {}), 0u);
  EXPECT_EQ(parting.OnCompleted(kNow + 2s, 0, 4, {}), 10u);
}

TEST(Parting, WaitsForTheLastStepOfANeighbourThatLeavesToo) {
  Parting parting;
  parting.OnAnnounced(kPeer, kNow);
  parting.Begin(kNow);
  EXPECT_EQ(ExchangeAll(parting, kNow + 1s), 0u);
  parting.OnLastStep(kPeer, kNow + 2s);
  EXPECT_EQ(ExchangeAll(parting, kNow + 1s), 0u);
  EXPECT_EQ(ExchangeAll(parting, kNow + 2s), 10u);
}

TEST(Parting, DoesNotWaitForEverNorForAnotherMember) {
  Parting parting;
  parting.OnAnnounced(kPeer, kNow);
  parting.Begin(kNow);
  EXPECT_EQ(parting.OnCompleted(kNow, 0, 4, {}), 4u);
  EXPECT_EQ(ExchangeAll(parting, kNow + Parting::kLongestWait), 10u);
}

}  // namespace
}  // namespace grapevine::gossip
