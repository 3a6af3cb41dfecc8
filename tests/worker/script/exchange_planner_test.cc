#include "worker/script/exchange_planner.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

TEST(RecentMedianTest, IgnoresAFewStallsAndFollowsALastingChange) {
  RecentMedian median;
  EXPECT_EQ(median.Add(9), 9);
  EXPECT_EQ(median.Add(1), 1);
  for (int i = 0; i < 7; ++i) median.Add(1);
  for (int i = 0; i < 3; ++i) EXPECT_EQ(median.Add(50), 1);
  EXPECT_EQ(median.Add(50), 50);
}

TEST(PartCostsTest, ACostOfEachHandOverDoesNotMakeExchangesEverRarer) {
  for (const double fixed : {0.0, 0.003, 0.03, 0.1}) {
    ExchangePlanner planner(100'000'000);
    planner.NoteSteps(1, 0.1);
    for (int i = 0; i < 100; ++i) {
      const double part = planner.Plan(2).part;
      planner.NoteCopy(fixed + 0.15 * part, part);
    }
    const ExchangePlan plan = planner.Plan(2);
    const auto every = static_cast<double>(plan.every);
    EXPECT_LT(every / plan.part, 37) << fixed;
    EXPECT_LT((fixed + 0.15 * plan.part) / (0.1 * every), 0.21) << fixed;
  }
}

class ExchangePlannerTest : public testing::Test {
 protected:
  // Steps of 0.1 s. An exchange of `share` of the model ends with each hand-over.
  void Train(Duration time, int64_t every, double share = 1, uint32_t members = 2) {
    for (const Time end = now_ + time; now_ < end; now_ += every * 100ms) {
      planner_.NoteSteps(every, 0.1);
      planner_.NoteExchange(0.1 * static_cast<double>(every), 0.001, share);
      planner_.NoteHandOver(now_, members);
    }
  }

  ExchangePlanner planner_;
  Time now_{};
};

TEST_F(ExchangePlannerTest, WarnsOnceIfExchangesStayMoreThanFourStepsApart) {
  Train(60s, 4);
  EXPECT_EQ(planner_.warning(), "");
  Train(20s, 5);
  const std::string warning = planner_.warning();
  EXPECT_THAT(warning, testing::HasSubstr("5 steps apart"));
  Train(60s, 20);
  EXPECT_EQ(planner_.warning(), warning);
}

TEST_F(ExchangePlannerTest, DoesNotWarnOfAShortDisturbance) {
  Train(4s, 20);
  Train(60s, 1);
  EXPECT_EQ(planner_.warning(), "");
}

TEST_F(ExchangePlannerTest, DoesNotBlameItsCostsIfANeighbourIsSlow) {
  for (int step = 0; step < 600; ++step, now_ += 100ms) {
    planner_.NoteSteps(1, 0.1);
    if (step % 10 == 0) planner_.NoteExchange(0.001, 0.001, 1);
    planner_.NoteHandOver(now_, 2);
  }
  EXPECT_EQ(planner_.warning(), "");
}

TEST_F(ExchangePlannerTest, WarnsIfExchangesStop) {
  const auto train_without_exchanges = [this](int steps) {
    for (int step = 0; step < steps; ++step, now_ += 100ms) {
      planner_.NoteSteps(1, 0.1);
      planner_.NoteHandOver(now_, 2);
    }
  };
  train_without_exchanges(500);
  Train(60s, 1);
  EXPECT_EQ(planner_.warning(), "");
  train_without_exchanges(700);
  EXPECT_THAT(planner_.warning(), testing::HasSubstr("no exchange in 600 steps and 60 s"));
}

TEST_F(ExchangePlannerTest, WarnsLongBeforeAQuarterOfTheModelIsExchanged) {
  Train(130s, 20, 0.001);
  EXPECT_THAT(planner_.warning(), testing::HasSubstr("steps apart"));
}

TEST_F(ExchangePlannerTest, CountsPartsAsTheirShareOfTheModel) {
  Train(20s, 1, 0.125);
  EXPECT_THAT(planner_.warning(), testing::HasSubstr("8 steps apart"));
  EXPECT_THAT(planner_.warning(), testing::HasSubstr("an exchange takes 800 ms"));
}

TEST_F(ExchangePlannerTest, DoesNotWarnAWorkerThatIsAloneOrWasToldToExchangeRarely) {
  Train(60s, 50, 1, /*members=*/1);
  planner_.Set({.every = 50});
  Train(60s, 50);
  planner_.Set({.per_step = 0});
  Train(60s, 50);
  EXPECT_EQ(planner_.warning(), "");
}

}  // namespace
}  // namespace grapevine::script
