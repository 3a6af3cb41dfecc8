// How much a job of a script learns from its steps, beside DistributedDataParallel (DDP).

#include "tests/simulation/script_learning.h"

#include <cmath>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

constexpr uint64_t kTasks = 32;  // with few, chance decides which learning rate seems best

struct Tuned {
  double rate = 0;
  double loss = HUGE_VAL;
};

// With the learning rate that is best for it.
Tuned Ddp(double processes) {
  Tuned best;
  for (const double rate : {0.015, 0.03, 0.06, 0.12}) {
    double loss = 0;
    for (uint64_t task = 1; task <= kTasks; ++task) loss += LossOfDdp(task, rate, processes);
    if (loss / kTasks < best.loss) best = {rate, loss / kTasks};
  }
  return best;
}

// With the learning rate that is best for eight processes of DDP.
double Job(const SimulatedJob& job) {
  static const double kRate = Ddp(8).rate;
  double loss = 0;
  for (uint64_t task = 1; task <= kTasks; ++task) loss += LossOfJob(task, kRate, job);
  return loss / kTasks;
}

TEST(ScriptLearning, EightWorkersWithNothingSetLearnMoreThanSixAndAHalfProcessesOfDdp) {
  EXPECT_LT(Job({}), Ddp(6.5).loss);
}

// Shows that the test above can fail.
TEST(ScriptLearning, WithRareExchangesTheyLearnLess) {
  EXPECT_GT(Job({.settings = {.every = 4}}), Ddp(6.5).loss);
}

TEST(ScriptLearning, WeightsThatAreHandedOverIn16BitsLearnAsMuch) {
  EXPECT_LT(Job({.rounded = true}), Ddp(6.5).loss);
}

TEST(ScriptLearning, AQuarterOfTheModelInEachStepIsWorthOverFourAndGainsFromThePrediction) {
  const double loss = Job({.rounded = true, .copy_steps = 0.5});
  EXPECT_LT(loss, Ddp(4.5).loss);
  EXPECT_LT(loss, 0.97 * Job({.rounded = true, .copy_steps = 0.5, .extrapolates = false}));
}

TEST(ScriptLearning, ALinkThatTakesFourStepsGainsFromLookaheadAndPrediction) {
  const double loss = Job({.rounded = true, .link_steps = 4});
  EXPECT_LT(loss, Ddp(3.5).loss);
  EXPECT_LT(loss, 0.95 * Job({.rounded = true, .link_steps = 4, .extrapolates = false}));
}

TEST(ScriptLearning, EachRunGivesTheSameLoss) {
  EXPECT_EQ(LossOfJob(1, 0.03, {}), LossOfJob(1, 0.03, {}));
}

}  // namespace
}  // namespace grapevine::script
