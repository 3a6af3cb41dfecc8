#include "worker/gossip/tree_average.h"

#include <algorithm>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::gossip {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using TreeEffectKind = TreeEffect::Kind;

constexpr MemberId kMember = 2, kAbove = 1, kBelow = 4, kOtherBelow = 5;
constexpr uint32_t kBytes = 40;

// Member 2, below 1 and above 4 and 5, with a model of `chunks` chunks of ten elements. The
// simulation (tests/simulation/job_world_test.cc) has whole trees.
struct MemberInTree {
  explicit MemberInTree(uint32_t chunks = 20, Side side = Side::kActive)
      : average({.elements = chunks * 10u, .chunk_elements = 10}, 1s) {
    average.SetIdentity(kMember);
    average.SetResting(now, false);
    last = average.SetPlace(now, side, {.above = kAbove, .below = {kBelow, kOtherBelow}});
    greeted = Told(Kind::kCall);
    for (const MemberId peer : greeted) Frame(Kind::kCall, peer, {peer, 0});
  }
  void Frame(Kind kind, MemberId from, const ExchangeId& id, uint32_t chunk = 0,
             uint16_t members = 0, bool sound = true) {
    const bool has_payload = kind == Kind::kSum || kind == Kind::kMean;
    last = average.OnFrame(now, from,
                           {.kind = kind,
                            .members = members,
                            .chunk = chunk,
                            .exchange = id,
                            .payload_bytes = has_payload ? kBytes : 0},
                           sound);
  }
  void Sum(MemberId from, uint32_t chunk, uint64_t pass = 1) {
    Frame(Kind::kSum, from, {from, pass}, chunk, 1);
  }
  void Mean(uint32_t chunk, uint64_t pass = 1) {
    Frame(Kind::kMean, kAbove, {kMember, pass}, chunk, 9);
  }
  void Begin() { last = average.Begin(now); }
  void WaitUntilDue() {
    now = average.wake_at();
    last = average.OnTime(now);
  }
  size_t Count(TreeEffectKind kind) const {
    return std::ranges::count(last, kind, &TreeEffect::kind);
  }
  // Who was sent a frame of this kind by the last call.
  std::vector<MemberId> Told(Kind kind) const {
    std::vector<MemberId> told;
    for (const TreeEffect& effect : last) {
      if (effect.kind == TreeEffectKind::kSend && effect.header.kind == kind) {
        told.push_back(effect.peer);
      }
    }
    return told;
  }

  Time now = Time{} + 100s;
  TreeAverage average;
  TreeAverage::Effects last;
  std::vector<MemberId> greeted;  // at the start
};

TEST(TreeAverage, AnActiveMemberGreetsItsNeighboursAndAPassiveOneAnswers) {
  MemberInTree active;
  EXPECT_THAT(active.greeted, ElementsAre(kAbove, kBelow, kOtherBelow));
  MemberInTree passive(20, Side::kPassive);
  EXPECT_THAT(passive.last, IsEmpty());
  passive.Frame(Kind::kCall, kBelow, {kBelow, 0});
  EXPECT_THAT(passive.Told(Kind::kCall), ElementsAre(kBelow));
  passive.Begin();
  EXPECT_THAT(passive.Told(Kind::kCall), ElementsAre(kBelow)) << "the other cannot be reached yet";
  passive.Frame(Kind::kCall, kOtherBelow, {kOtherBelow, 0});
  EXPECT_THAT(passive.Told(Kind::kCall), ElementsAre(kOtherBelow, kOtherBelow))
      << "greeted, and called";
}

TEST(TreeAverage, ASumGoesUpOnceAllBelowHaveSentTheirs) {
  MemberInTree b(1);
  b.Begin();
  EXPECT_THAT(b.Told(Kind::kCall), ElementsAre(kBelow, kOtherBelow));
  b.Frame(Kind::kSum, kBelow, {kBelow, 7}, 0, 3);
  EXPECT_EQ(b.Count(TreeEffectKind::kSum), 0u);
  b.Sum(kOtherBelow, 0);
  ASSERT_EQ(b.Count(TreeEffectKind::kSum), 1u);
  const TreeEffect& sum = b.last.back();
  EXPECT_EQ(sum.peer, kAbove);
  EXPECT_EQ(sum.header.members, 5);
  EXPECT_TRUE(b.average.owes());
  b.Mean(0);
  ASSERT_EQ(b.Count(TreeEffectKind::kTake), 1u);
  EXPECT_THAT(b.last.back().below, ElementsAre(ExchangeId{kBelow, 7}, ExchangeId{kOtherBelow, 1}));
  EXPECT_FALSE(b.average.owes());
  EXPECT_EQ(b.average.counts().completed, 1);
  EXPECT_EQ(b.average.counts().members, 9);
}

TEST(TreeAverage, SumsThatComeBeforeTheOwnStepAreKept) {
  MemberInTree b(20);
  for (uint32_t chunk = 0; chunk < TreeAverage::kWindow; ++chunk) {
    b.Sum(kBelow, chunk);
    EXPECT_EQ(b.Count(TreeEffectKind::kKeep), 1u);
    b.Sum(kOtherBelow, chunk);
  }
  EXPECT_FALSE(b.average.active()) << "its own step is not made";
  b.Begin();
  size_t sums = b.Count(TreeEffectKind::kSum);
  size_t added = b.Count(TreeEffectKind::kAdd);
  while (b.average.wake_at() <= b.now) {
    b.last = b.average.OnTime(b.now);
    sums += b.Count(TreeEffectKind::kSum);
    added += b.Count(TreeEffectKind::kAdd);
  }
  EXPECT_EQ(sums, TreeAverage::kWindow);
  EXPECT_EQ(added, 2 * TreeAverage::kWindow);
  b.Mean(0);
  b.Sum(kBelow, TreeAverage::kWindow);
  EXPECT_EQ(b.Count(TreeEffectKind::kAdd), 1u) << "at once, now that the pass has begun";
  b.Sum(kOtherBelow, TreeAverage::kWindow);
  EXPECT_EQ(b.Count(TreeEffectKind::kSum), 1u);
  EXPECT_EQ(b.last.back().header.members, 3);
}

TEST(TreeAverage, TheLastPassWaitsForAnExchangeOfALargeModel) {
  MemberInTree b(4000);
  b.last = b.average.BeginLast(b.now);
  b.Sum(kBelow, 0);  // the other one is still in an exchange
  EXPECT_EQ(b.average.wake_at(), b.now + kForSlow + 4000 * TreeAverage::kSlowChunk);
}

TEST(TreeAverage, TheLastPassWaitsLongerForAChunk) {
  for (const bool last : {false, true}) {
    MemberInTree b(20);
    b.last = last ? b.average.BeginLast(b.now) : b.average.Begin(b.now);
    b.Sum(kBelow, 0);
    b.Sum(kOtherBelow, 0);
    EXPECT_EQ(b.average.wake_at(),
              b.now + (last ? AdaptiveTimeout::kMost : AdaptiveTimeout::kLeast));
  }
}

TEST(TreeAverage, OthersMayEndAWindowLater) {
  MemberInTree b(80);
  b.Begin();
  for (uint32_t chunk = 0; chunk < 80; ++chunk) {
    if (chunk > 0) b.now += 1s;
    b.Sum(kBelow, chunk);
    b.Sum(kOtherBelow, chunk);
    b.Mean(chunk);
  }
  ASSERT_EQ(b.average.counts().completed, 1);
  EXPECT_EQ(b.average.lag(), 7900ms);
}

TEST(TreeAverage, AMemberOfAStarSendsNothingBeforeTheCentreHasBegun) {
  TreeAverage average({.elements = 10, .chunk_elements = 10}, 1s, /*awaits_call=*/true);
  const Time now = Time{} + 100s;
  average.SetIdentity(kMember);
  average.SetResting(now, false);
  average.SetPlace(now, Side::kActive, {.above = kAbove, .below = {}});
  average.Begin(now);
  const auto call = [&](uint64_t pass) {
    return average.OnFrame(now, kAbove, {.kind = Kind::kCall, .exchange = {kAbove, pass}}, true);
  };
  EXPECT_THAT(call(0), IsEmpty()) << "only a greeting";
  ASSERT_EQ(call(1).size(), 1u);
  EXPECT_TRUE(average.owes());
}

TEST(TreeAverage, TheRootTellsThoseBelowThatThereWasNoMemoryForTheLastMean) {
  MemberInTree b(1);
  b.average.SetPlace(b.now, Side::kActive, {.below = {kBelow, kOtherBelow}});
  b.Begin();
  b.Sum(kBelow, 0);
  b.Sum(kOtherBelow, 0);
  ASSERT_EQ(b.Count(TreeEffectKind::kMean), 1u);
  const TreeEffect mean = b.last.back();
  b.last = b.average.GiveUp(b.now, mean);
  EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kBelow, kOtherBelow));
  EXPECT_EQ(b.average.counts().completed, 0);
  EXPECT_EQ(b.average.counts().missed, 1);
}

TEST(TreeAverage, AMemberThatRestsJoinsWhoeverCallsIt) {
  MemberInTree b(1);
  b.Frame(Kind::kCall, kAbove, {kAbove, 3});
  EXPECT_FALSE(b.average.active());
  b.last = b.average.SetResting(b.now, true);
  EXPECT_TRUE(b.average.active());
  EXPECT_FALSE(b.average.owes());
  EXPECT_THAT(b.Told(Kind::kCall), ElementsAre(kBelow, kOtherBelow));
  b.Sum(kBelow, 0);
  b.Sum(kOtherBelow, 0);
  b.Mean(0);
  EXPECT_FALSE(b.average.active());
  b.Sum(kBelow, 0, 2);
  EXPECT_TRUE(b.average.active()) << "one below waits";
}

TEST(TreeAverage, AStepMadeDuringAPassOwesTheNextOne) {
  MemberInTree b(1);
  b.average.SetResting(b.now, true);
  b.Sum(kBelow, 0);
  b.average.SetResting(b.now, false);
  b.Begin();
  b.Sum(kOtherBelow, 0);
  b.Mean(0);
  EXPECT_EQ(b.average.counts().completed, 1);
  EXPECT_TRUE(b.average.owes()) << "the step came after the snapshot";
  EXPECT_TRUE(b.average.active());
}

TEST(TreeAverage, TheRootBeginsWhatItOwesWhenAPassEndsWithItsOwnSum) {
  MemberInTree b(1);
  b.average.SetPlace(b.now, Side::kActive, {.below = {kBelow, kOtherBelow}});
  b.average.SetResting(b.now, true);
  b.Sum(kBelow, 0);
  b.average.SetResting(b.now, false);
  b.Begin();
  b.Sum(kOtherBelow, 0);
  EXPECT_EQ(b.average.counts().completed, 1);
  EXPECT_TRUE(b.average.owes());
  ASSERT_LE(b.average.wake_at(), b.now) << "no frame may come to wake it";
  b.last = b.average.OnTime(b.now);
  EXPECT_TRUE(b.average.active());
}

TEST(TreeAverage, WhoeverBreaksTheProtocolIsLeftOut) {
  struct Case {
    const char* what;
    ExchangeId id{kBelow, 1};
    uint32_t chunk = 0;
    bool sound = true;
  };
  for (const Case& c : std::vector<Case>{{.what = "another's name", .id = {kOtherBelow, 1}},
                                         {.what = "a chunk too far", .chunk = 1},
                                         {.what = "no such chunk", .chunk = 99},
                                         {.what = "a wrong checksum", .sound = false}}) {
    MemberInTree b;
    b.Begin();
    b.Frame(Kind::kSum, kBelow, c.id, c.chunk, 1, c.sound);
    EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kBelow)) << c.what;
    EXPECT_EQ(b.Count(TreeEffectKind::kKeep), 0u) << c.what;
    EXPECT_EQ(b.average.counts().rejected, 1) << c.what;
    b.Sum(kOtherBelow, 0);
    EXPECT_EQ(b.Count(TreeEffectKind::kSum), 1u) << c.what << ": the others go on";
  }
  MemberInTree b;
  for (uint32_t chunk = 0; chunk < TreeAverage::kWindow; ++chunk) b.Sum(kBelow, chunk);
  b.Sum(kBelow, TreeAverage::kWindow);
  EXPECT_EQ(b.average.counts().rejected, 1) << "more than the window";
}

TEST(TreeAverage, AMeanThatIsNotDueEndsThePass) {
  MemberInTree b(2);
  b.Mean(0);
  EXPECT_EQ(b.average.counts().rejected, 1) << "none has begun";
  b.Begin();
  b.Sum(kBelow, 0);
  b.Sum(kOtherBelow, 0);
  b.Mean(1);
  EXPECT_EQ(b.average.counts().rejected, 2);
  EXPECT_EQ(b.average.counts().missed, 1);
  EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kAbove, kBelow, kOtherBelow));
  EXPECT_FALSE(b.average.owes());
  b.Mean(0);
  EXPECT_EQ(b.average.counts().rejected, 2) << "of a pass that has ended";
}

TEST(TreeAverage, WhoHasBegunMayBeSilentForASecondAndWhoHasNotForAMinute) {
  MemberInTree b(20);
  b.Begin();
  const Time begun = b.now;
  b.Sum(kBelow, 0);
  b.WaitUntilDue();
  EXPECT_EQ(b.now - begun, kForSlow);
  EXPECT_EQ(b.Count(TreeEffectKind::kSum), 1u) << "without the one that has not come";
  b.WaitUntilDue();  // greets that one
  while (b.Told(Kind::kLeaveOut).empty()) b.WaitUntilDue();
  EXPECT_EQ(b.now - begun, kForSlow + 1s);
  EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kBelow));
}

TEST(TreeAverage, ThoseBelowAverageAmongThemselvesWhileTheOneAboveIsLost) {
  MemberInTree b(1);
  b.Begin();
  b.Sum(kBelow, 0);
  b.last = b.average.OnLost(b.now, kAbove);
  EXPECT_FALSE(b.average.owes());
  EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kBelow));
  b.Begin();
  b.Sum(kBelow, 0, 2);
  b.Sum(kOtherBelow, 0);
  EXPECT_EQ(b.Count(TreeEffectKind::kMean), 1u);
  EXPECT_FALSE(b.average.owes());
  b.Frame(Kind::kCall, kAbove, {kAbove, 0});
  b.Begin();
  b.Sum(kBelow, 0, 3);
  b.Sum(kOtherBelow, 0, 2);
  EXPECT_EQ(b.Count(TreeEffectKind::kSum), 1u) << "it is back";
}

TEST(TreeAverage, ANeighbourThatHasNoViewYetIsWaitedForUntilItMustHaveOne) {
  MemberInTree b(1);
  b.last = b.average.SetPlace(b.now, Side::kActive, {.above = 6, .below = {}});
  EXPECT_THAT(b.Told(Kind::kCall), ElementsAre(6));
  const Time placed = b.now;
  b.Begin();
  while (b.average.owes()) {
    b.last = b.average.OnLost(b.now, 6);
    if (b.average.owes()) b.WaitUntilDue();
  }
  EXPECT_EQ(b.now - placed, kViewLag);
}

TEST(TreeAverage, AlonePassesAtOnce) {
  MemberInTree b;
  b.average.SetPlace(b.now, Side::kActive, {});
  b.Begin();
  EXPECT_FALSE(b.average.owes());
  EXPECT_THAT(b.last, IsEmpty());
}

TEST(TreeAverage, AfterStopNothingIsOwedAndNobodyIsLeftWaiting) {
  MemberInTree b(20);
  b.Begin();
  b.Sum(kBelow, 0);
  b.last = b.average.Stop(b.now);
  EXPECT_FALSE(b.average.owes());
  EXPECT_TRUE(b.average.active());
  const Time stopped = b.now;
  while (b.average.active()) b.WaitUntilDue();
  EXPECT_EQ(b.now - stopped, 1s);
  EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kBelow));
  b.Sum(kOtherBelow, 0);
  EXPECT_THAT(b.Told(Kind::kLeaveOut), ElementsAre(kOtherBelow));
  b.Begin();
  EXPECT_FALSE(b.average.owes());
}

}  // namespace
}  // namespace grapevine::gossip
