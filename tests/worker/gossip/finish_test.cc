#include "worker/gossip/finish.h"

#include "gtest/gtest.h"
#include "tests/worker/gossip/now_and_members.h"

namespace grapevine::gossip {
namespace {

class FinishTest : public ::testing::Test {
 protected:
  using Stage = Finish::Stage;
  static constexpr wire::ChunkGrid kOneChunk{.elements = 10, .chunk_elements = 10};

  FinishTest() {
    engine_.Step(kNow, IdentityChanged{kSelf});
    engine_.Step(kNow,
                 ViewChanged{{.epoch = 1, .side = Side::kActive, .neighbours = {{kPeer, "a"}}}});
  }
  Stage StageAt(Time now) {
    while (finish_.Advance(now, engine_, average_)) continue;
    return finish_.stage();
  }

  Engine engine_{{.grid = kOneChunk}};
  TreeAverage average_{kOneChunk, 1s};  // owes nothing, as after a completed pass
  Finish finish_;
};

TEST_F(FinishTest, WaitsForTheExchangeUnderWayAndThenForTheCoordinator) {
  engine_.Step(kNow, StepsMade{1});
  finish_.Begin({.above = kPeer, .below = {9}}, false);
  EXPECT_EQ(StageAt(kNow), Stage::kHolds);
  engine_.Step(kNow, ExchangesHeld{true});
  engine_.Step(kNow, ExchangeBarred{});
  EXPECT_EQ(StageAt(kNow), Stage::kAveraged);
  EXPECT_EQ(finish_.tree(), TreePlace{.above = kPeer});
  EXPECT_EQ(finish_.wake_at(), kNow + Finish::kNewsTimeout);
  EXPECT_EQ(StageAt(finish_.wake_at()), Stage::kExchanges);
  EXPECT_EQ(finish_.wake_at(), Time::max());
}

TEST_F(FinishTest, BeginsNoExchangeWhileTheMeanIsOnItsWayToOthers) {
  finish_.Begin({.below = {kPeer}}, false);
  for (Time now = kNow; now <= kNow + 60s; now += 5s) {
    EXPECT_EQ(StageAt(now), Stage::kAveraged);
    finish_.NoteProgress(now);
  }
  EXPECT_EQ(StageAt(kNow + 60s + AdaptiveTimeout::kMost), Stage::kExchanges);
}

TEST_F(FinishTest, TheAverageWaitsForAndPassesOnTheProgressOfNeighbours) {
  average_.SetIdentity(kSelf);
  average_.SetPlace(kNow, Side::kPassive, {.above = 7, .below = {8, 9}});
  average_.BeginLast(kNow);
  const Time deadline = average_.wake_at();
  EXPECT_EQ(average_.OnProgress(kNow + 5s, 8), (std::vector<MemberId>{9, 7}));
  EXPECT_TRUE(average_.OnProgress(kNow + 6s, 6).empty());
  EXPECT_EQ(average_.wake_at(), deadline + 5s);
}

TEST_F(FinishTest, WaitsForTheLastStepOfAScript) {
  finish_ = Finish(/*scripted=*/true);
  finish_.Begin({.above = kPeer}, false);
  EXPECT_EQ(StageAt(kNow), Stage::kHolds);
  EXPECT_EQ(StageAt(kNow + Finish::kScriptTimeout - 1ms), Stage::kHolds);
  finish_.NoteLastStep();
  EXPECT_EQ(StageAt(kNow + Finish::kScriptTimeout), Stage::kAveraged);
  EXPECT_FALSE(finish_.script_is_late());
}

TEST_F(FinishTest, AScriptMayEndBeforeTheJob) {
  finish_ = Finish(/*scripted=*/true);
  finish_.NoteLastStep();
  finish_.Begin({.above = kPeer}, false);
  EXPECT_EQ(StageAt(kNow), Stage::kAveraged);
}

TEST_F(FinishTest, StopsWaitingForALateScriptButNotForTheExchange) {
  finish_ = Finish(/*scripted=*/true);
  engine_.Step(kNow, StepsMade{1});
  finish_.Begin({.above = kPeer}, false);
  ASSERT_EQ(StageAt(kNow), Stage::kHolds);
  const Time due = finish_.wake_at();
  EXPECT_EQ(due, kNow + Finish::kScriptTimeout);
  EXPECT_EQ(StageAt(due), Stage::kHolds);
  EXPECT_EQ(finish_.wake_at(), Time::max()) << "the thread would not sleep";
  engine_.Step(due, ExchangesHeld{true});  // the exchange has timed out by now
  EXPECT_EQ(StageAt(due), Stage::kAveraged);
  EXPECT_TRUE(finish_.script_is_late());
}

TEST_F(FinishTest, ExchangesWithoutATreeDoNotWaitForTheScript) {
  finish_ = Finish(/*scripted=*/true);
  finish_.Begin({}, false);
  EXPECT_EQ(StageAt(kNow), Stage::kExchanges);
  EXPECT_EQ(finish_.wake_at(), Time::max());
}

TEST_F(FinishTest, ExchangesIfAllOfItsTreeHaveLeft) {
  finish_.Begin({.above = 9}, false);
  EXPECT_EQ(StageAt(kNow), Stage::kExchanges);
}

TEST_F(FinishTest, ModelsStayEqualOnceMembersAreIdle) {
  finish_.Begin({.above = kPeer}, false);
  ASSERT_EQ(StageAt(kNow), Stage::kAveraged);
  engine_.Step(kNow, IdleBegun{});
  finish_.Begin({}, false);  // repeated on a new stream
  EXPECT_EQ(StageAt(kNow + 100s), Stage::kAveraged);
  EXPECT_EQ(finish_.wake_at(), Time::max());
}

}  // namespace
}  // namespace grapevine::gossip
