#include "worker/script/exchange_plan.h"

#include <cmath>
#include <random>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

using ::testing::HasSubstr;

constexpr ExchangeCosts kSmallModel{.step = 0.1,
                                    .copy = 0.0005,
                                    .merge = 0.0002,
                                    .merge_cpu = 0.0002,
                                    .exchange = 0.001,
                                    .exchange_cpu = 0.0005};
// 20 M parameters on a CPU.
constexpr ExchangeCosts kLargeModel{.step = 0.1,
                                    .copy = 0.028,
                                    .merge = 0.035,
                                    .merge_cpu = 0.035,
                                    .exchange = 0.05,
                                    .exchange_cpu = 0.04};

ExchangeCosts WithIdleCores(ExchangeCosts costs) {
  costs.idle_cores = 2;
  return costs;
}

TEST(ExchangePlanTest, BeforeAnyMeasurementAScriptHandsOverInEachStepAndDoesNotWait) {
  const ExchangePlan plan = PlanExchanges({}, {}, 8);
  EXPECT_EQ(plan.every, 1);
  EXPECT_EQ(plan.wait, 0);
  EXPECT_EQ(plan.exchanges, 1);
}

TEST(ExchangePlanTest, AScriptWaitsForSeveralShortExchanges) {
  const ExchangePlan plan = PlanExchanges(kSmallModel, {}, 8);
  EXPECT_EQ(plan.every, 1);
  EXPECT_EQ(plan.exchanges, 8);
  EXPECT_TRUE(plan.asks);
  EXPECT_DOUBLE_EQ(plan.wait, 0.01);
  EXPECT_LT(plan.hold + kSmallModel.merge, plan.wait);
}

TEST(ExchangePlanTest, ProcessorTimeCountsOnlyWhereNoCoreIsIdle) {
  const ExchangePlan idle = PlanExchanges(WithIdleCores(kLargeModel), {}, 2);
  EXPECT_EQ(idle.every, 2);
  EXPECT_EQ(idle.wait, 0);
  EXPECT_GT(idle.hold, kLargeModel.exchange) << "the change comes back with the same hand-over";
  const ExchangePlan busy = PlanExchanges(kLargeModel, {}, 2);
  EXPECT_EQ(busy.every, 7);
  EXPECT_EQ(busy.exchanges, 1);
  EXPECT_FALSE(busy.asks);
}

TEST(ExchangePlanTest, AScriptGoesOnHandingOverDuringALongExchange) {
  ExchangeCosts costs = kSmallModel;
  costs.exchange = 2.05;
  costs.exchange_cpu = 0.04;
  const ExchangePlan plan = PlanExchanges(costs, {}, 4);
  EXPECT_EQ(plan.every, 1);
  EXPECT_DOUBLE_EQ(plan.wait, 0.01);
  EXPECT_EQ(plan.hold, 0) << "it waits for the merge, and never for the link";
}

TEST(ExchangePlanTest, HandOversThatNoExchangeFollowsCostOnePercent) {
  const ExchangeCosts costs{.step = 0.1, .copy = 0.0305, .merge_cpu = 0.03, .idle_cores = 8};
  for (const ExchangePlan& plan :
       {PlanExchanges(costs, {}, 1), PlanExchanges(costs, {.per_step = 0}, 4)}) {
    EXPECT_EQ(plan.every, 61);
    EXPECT_EQ(plan.wait, 0);
    EXPECT_EQ(plan.hold, 0);
  }
}

TEST(ExchangePlanTest, ALargeModelIsHandedOverInPartsThatCostATenthToAFifthOfAStep) {
  ExchangeCosts costs = kLargeModel;
  costs.model_cpu = costs.exchange_cpu;
  costs.elements = 20'000'000;
  const ExchangePlan plan = PlanExchanges(costs, {}, 2);
  EXPECT_EQ(plan.every, 1);
  EXPECT_DOUBLE_EQ(plan.part * 0.103, 0.2 * costs.step);
  for (const ExchangePlan& whole :
       {PlanExchanges(costs, {}, 1), PlanExchanges(costs, {.every = 9}, 2),
        PlanExchanges(costs, {.per_step = 1}, 2)}) {
    EXPECT_EQ(whole.part, 1);
  }
  EXPECT_DOUBLE_EQ(PlanExchanges(WithIdleCores(costs), {}, 2).part * costs.copy, 0.1 * costs.step);
  costs.step = 0.7;
  EXPECT_EQ(PlanExchanges(costs, {}, 2).part, 1) << "as a small model, for 15 %";
  costs.step = 0.001;
  EXPECT_NEAR(PlanExchanges(costs, {}, 2).part, 0.053, 0.002) << "no part is very small";
}

TEST(ExchangePlanTest, WhatIsSetKeepsItsMeaning) {
  for (const int64_t every : {1, 3, 53}) {
    const ExchangePlan plan = PlanExchanges(kLargeModel, {.every = every}, 4);
    EXPECT_EQ(plan.exchange_after, every);
    EXPECT_EQ(plan.every, every == 53 ? 13 : every);
    EXPECT_EQ(PlanExchanges(kSmallModel, {.every = every}, 4).every, 1);
    EXPECT_EQ(plan.exchanges, std::nullopt);
    EXPECT_DOUBLE_EQ(plan.step, 0.1 * static_cast<double>(every));
    EXPECT_EQ(PlanExchanges(kLargeModel, {.every = every}, 1).every, every);
  }
  EXPECT_EQ(PlanExchanges(kSmallModel, {.per_step = 3}, 4).exchanges, std::nullopt);
}

TEST(ExchangePlanTest, NoPlanStopsTrainingForMoreThanItsShare) {
  std::mt19937_64 random(1);
  const auto seconds = [&] {
    return std::pow(10, std::uniform_real_distribution(-5., 0.)(random));
  };
  for (int i = 0; i < 10'000; ++i) {
    const ExchangeCosts costs{seconds(), seconds(), seconds(),    seconds(),
                              seconds(), seconds(), 2 * seconds()};
    const ExchangePlan plan = PlanExchanges(costs, {}, 8);
    ASSERT_GE(plan.every, 1);
    ASSERT_GE(plan.exchanges, 1);
    ASSERT_LE(plan.wait, 0.1 * costs.step);
    ASSERT_LE(costs.copy + plan.wait, 0.15001 * costs.step * static_cast<double>(plan.every));
  }
}

TEST(ExchangePlanTest, NamesTheBottleneckOfRareExchanges) {
  ExchangeCosts costs = WithIdleCores(kLargeModel);
  costs.exchange = 4;
  EXPECT_THAT(ExplainRareExchanges(costs, 40, 2),
              testing::AllOf(HasSubstr("40 steps apart"), HasSubstr("2.0 steps old"),
                             HasSubstr("docs/troubleshooting.md"),
                             HasSubstr("the link: an exchange takes 4.0 s, and a step 100 ms")));
  costs.exchange_cpu = 3;
  EXPECT_THAT(ExplainRareExchanges(costs, 40, 2), HasSubstr("the processor:"));
  EXPECT_THAT(ExplainRareExchanges(kLargeModel, 10, 2), HasSubstr("the processor:"));
  costs = WithIdleCores(kLargeModel);
  costs.copy = 0.1;
  EXPECT_THAT(ExplainRareExchanges(costs, 7, 2), HasSubstr("the copy:"));
}

TEST(CombineSettings, TheJobsStepsReplaceTheScriptsUnlessTheyAreOne) {
  EXPECT_EQ(CombineSettings({}, 0).every, std::nullopt);
  EXPECT_EQ(CombineSettings({}, 50).every, 50);
  EXPECT_EQ(CombineSettings({.every = 1}, 0).every, 1);
  EXPECT_EQ(CombineSettings({.every = 1}, 50).every, 50);
  EXPECT_EQ(CombineSettings({.every = 2}, 50).every, 2);
  EXPECT_EQ(CombineSettings({.every = 2}, 1).every, 2);
  EXPECT_EQ(CombineSettings({.per_step = 0}, 50).per_step, 0);
}

}  // namespace
}  // namespace grapevine::script
