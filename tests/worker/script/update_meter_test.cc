#include "worker/script/update_meter.h"

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

TEST(UpdateOf, WhatTheOptimiserAndWeightDecayCanReachIsHarmless) {
  Steps steps{.count = 1, .rate = 1, .decay = 0.25, .bound = 2};
  steps.Add({.count = 1, .rate = 2, .decay = 0.25, .bound = 2});
  const train::Update update = UpdateOf({.update = 7, .weights = 10}, steps);
  EXPECT_EQ(update.rate, 3);
  EXPECT_EQ(update.harmless, 9);
  EXPECT_EQ(update.of_steps, 7) << "without an estimate, nothing counts as an edit";
}

}  // namespace
}  // namespace grapevine::script
