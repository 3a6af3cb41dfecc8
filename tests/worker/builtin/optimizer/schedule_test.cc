#include "worker/builtin/optimizer/schedule.h"

#include <gtest/gtest.h>

#include <cmath>
#include <vector>

namespace grapevine::optimizer {
namespace {

// After as many steps as any roster of these tests takes to be followed.
double Settled(Schedule& schedule, double epochs, int members) {
  for (int step = 0; step < 1000; ++step) schedule.NextRate(epochs, members, 0);
  return schedule.NextRate(epochs, members, 0);
}

TEST(ScheduleTest, GrowsWithTheRosterAsTheScalingSays) {
  struct Row {
    Scaling scaling;
    int members;
    double times;
  };
  for (const Row& row :
       {Row{Scaling::kLinear, 1, 1}, Row{Scaling::kLinear, 2, 2}, Row{Scaling::kLinear, 7, 7},
        Row{Scaling::kSqrt, 1, 1}, Row{Scaling::kSqrt, 2, std::sqrt(2.0)},
        Row{Scaling::kSqrt, 9, 3}, Row{Scaling::kNone, 1, 1}, Row{Scaling::kNone, 40, 1}}) {
    Schedule schedule({.learning_rate = 0.025, .scaling = row.scaling});
    EXPECT_DOUBLE_EQ(Settled(schedule, 0, row.members), 0.025 * row.times) << row.members;
  }
}

TEST(ScheduleTest, WarmsUpFromATenthOverFractionsOfAnEpoch) {
  Schedule schedule({.learning_rate = 1, .warmup_epochs = 0.5});
  EXPECT_DOUBLE_EQ(schedule.NextRate(0, 1, 0), 0.1);
  EXPECT_DOUBLE_EQ(schedule.NextRate(0.25, 1, 0), 0.55);
  EXPECT_DOUBLE_EQ(schedule.NextRate(0.5, 1, 0), 1);
  EXPECT_DOUBLE_EQ(schedule.NextRate(3, 1, 0), 1);
}

TEST(ScheduleTest, FallsAtEachMilestone) {
  Schedule schedule({.learning_rate = 1, .milestones = {2, 3.5}, .factor = 0.1});
  EXPECT_DOUBLE_EQ(schedule.NextRate(1.999, 1, 0), 1);
  EXPECT_DOUBLE_EQ(schedule.NextRate(2, 1, 0), 0.1);
  EXPECT_DOUBLE_EQ(schedule.NextRate(3.5, 1, 0), 0.1 * 0.1);
  EXPECT_DOUBLE_EQ(schedule.NextRate(0, 1, 0), 1);  // a checkpoint was restored
}

TEST(ScheduleTest, GrowsLessWhereExchangesAreRare) {
  for (const auto& [steps_between, exchanges] :
       {std::pair{0.5, 1.0}, {1, 1}, {2, 0.5}, {16, 1. / 16}, {1e9, 0}}) {
    for (const auto& [scaling, power] :
         {std::pair{Scaling::kByExchanges, (1 + exchanges) / 2}, {Scaling::kInStar, exchanges}}) {
      Schedule schedule({.learning_rate = 0.5, .scaling = scaling});
      double rate = 0;
      for (int step = 1; step <= 5000; ++step) {
        rate = schedule.NextRate(0, 16, static_cast<uint64_t>(step / steps_between));
      }
      EXPECT_NEAR(rate / (0.5 * std::pow(16, power)), 1, 0.03) << steps_between;
    }
  }
}

TEST(ScheduleTest, AnExchangeInEachStepGivesTheLinearRateFromTheStart) {
  Schedule linear({.learning_rate = 1});
  Schedule schedule({.learning_rate = 1, .scaling = Scaling::kByExchanges});
  for (uint64_t step = 0; step < 300; ++step) {
    ASSERT_DOUBLE_EQ(schedule.NextRate(0, 8, step), linear.NextRate(0, 8, step)) << step;
  }
}

TEST(ScheduleTest, ManyExchangesDuringAPauseCountForFew) {
  Schedule schedule({.learning_rate = 1, .scaling = Scaling::kByExchanges});
  for (int step = 0; step < 1000; ++step) schedule.NextRate(0, 16, 0);
  EXPECT_NEAR(schedule.NextRate(0, 16, 1'000'000), 4, 0.3);
}

// Own steps that a member takes until its rate is that of the roster, to within rounding.
int StepsToFollow(Schedule& schedule, int members, double epochs_per_step) {
  double position = 1;
  for (int step = 0; step < 10'000; ++step, position += epochs_per_step) {
    if (schedule.NextRate(position, members, 0) > 0.9999 * members) return step;
  }
  return -1;
}

// An epoch of digits is 90 own steps of one member and 2 of each of 40.
TEST(ScheduleTest, BeginsAtTheRateOfOneMemberWhateverTheRosterAndTheData) {
  for (const double epochs_per_step : {1e-5, 1.0 / 90, 0.5, 3.0}) {
    for (const auto& [members, steps] :
         {std::pair{1, 0}, {2, 50}, {8, 150}, {40, 267}, {1000, 499}}) {
      Schedule schedule({.learning_rate = 1});
      EXPECT_NEAR(StepsToFollow(schedule, members, epochs_per_step), steps, 1)
          << members << " members";
    }
  }
}

TEST(ScheduleTest, DoesNotJumpWithTheRoster) {
  Schedule schedule({.learning_rate = 1});
  EXPECT_DOUBLE_EQ(Settled(schedule, 1, 2), 2);
  double last = 2;
  for (int step = 0; step < 99; ++step) {
    const double rate = schedule.NextRate(1, 8, 0);
    EXPECT_LE(rate, last * 1.015);
    EXPECT_GE(rate, last);
    last = rate;
  }
  EXPECT_LT(last, 8);
  EXPECT_DOUBLE_EQ(Settled(schedule, 1, 8), 8);
}

TEST(ScheduleTest, FollowsARosterThatShrinksAtOnce) {
  Schedule schedule({.learning_rate = 1});
  Settled(schedule, 1, 8);
  EXPECT_DOUBLE_EQ(schedule.NextRate(1, 3, 0), 3);
  EXPECT_DOUBLE_EQ(schedule.NextRate(1, 1, 0), 1);
  EXPECT_LT(schedule.NextRate(1, 8, 0), 1.02) << "who was away is met anew";
}

// Steps while nobody else is there do not count as warm-up for those who come.
TEST(ScheduleTest, DoesNotSaveUpStepsForALargerRoster) {
  Schedule schedule({.learning_rate = 1});
  Settled(schedule, 0, 1);
  EXPECT_LT(schedule.NextRate(0, 40, 0), 1.02);
}

}  // namespace
}  // namespace grapevine::optimizer
