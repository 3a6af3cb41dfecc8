#include "worker/script/update_meter.h"

#include <cmath>
#include <limits>

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

TEST(UpdateMeter, AddsUpPartsUntilTheyAreAsLargeAsTheModel) {
  UpdateMeter meter(3);
  meter.Add({.rate = 1});
  EXPECT_FALSE(meter.Take(Chunks{0}, {.update = 3}));
  meter.Add({.rate = 1});
  EXPECT_EQ(meter.Measure(Chunks{0}, {}).rate, 1);
  EXPECT_EQ(meter.Measure(Chunks{1, 2}, {}).rate, 2);
  EXPECT_EQ(meter.Measure(Chunks{1, 2}, {.update = 4}).length, 5);
  EXPECT_EQ(meter.Measure(std::nullopt, {.update = 4}).length, 4);
  EXPECT_TRUE(meter.Take(Chunks{1, 2}, {.update = 4}));
  EXPECT_EQ(meter.Measure(Chunks{0}, {.update = 1}).length, std::sqrt(3.0));
  EXPECT_EQ(meter.Measure(std::nullopt, {}).rate, 1);
}

TEST(UpdateMeter, HealthyPartsDoNotHideALargeOne) {
  UpdateMeter meter(16);
  meter.Add({.rate = 1});
  for (uint32_t chunk = 0; chunk < 15; ++chunk) meter.Take(Chunks{chunk}, {.update = 1});
  EXPECT_EQ(meter.MeasureAlone(Chunks{15}, {.update = 200}).length, 800);
}

TEST(UpdateMeter, StepsAreLargeOnlyBeyondTheOptimisersBound) {
  UpdateMeter meter(2);
  meter.Take(Chunks{0}, {});
  for (int i = 0; i < 20; ++i) meter.Add({.count = 1, .rate = 1, .bound = 500, .length = 1});
  meter.Add({.count = 1, .rate = 1, .bound = 500, .length = 500});
  meter.Add({.count = 1, .rate = 1, .bound = 500});
  EXPECT_FALSE(meter.has_large_steps());
  meter.Add({.count = 1, .rate = 2, .bound = 500, .length = 501});
  EXPECT_TRUE(meter.has_large_steps());
  EXPECT_EQ(meter.Measure(std::nullopt, {}).rate, std::sqrt(2.0 * 24));
  EXPECT_EQ(meter.Measure(std::nullopt, {}).harmless, 500);
  meter.Take(std::nullopt, {});
  EXPECT_FALSE(meter.has_large_steps());
}

TEST(UpdateMeter, RecognisesAnEditAfterManyHandOvers) {
  UpdateMeter meter(2);
  for (int i = 0; i < 400; ++i) meter.Add({.count = 1, .rate = 1, .length = 1});
  EXPECT_TRUE(
      train::UpdateGuard::IsEdit(meter.Measure(std::nullopt, {.update = 2000, .weights = 5000})));
}

TEST(UpdateMeter, WhatTheOptimiserAndWeightDecayCanReachIsHarmless) {
  UpdateMeter meter(2);
  meter.Add({.count = 1, .rate = 1, .decay = 0.25, .bound = 2});
  meter.Add({.count = 1, .rate = 2, .decay = 0.25, .bound = 2});
  const train::Update update = meter.Measure(std::nullopt, {.update = 7, .weights = 10});
  EXPECT_EQ(update.rate, 3);
  EXPECT_EQ(update.harmless, 9);
  EXPECT_EQ(update.of_steps, std::numeric_limits<double>::infinity());
  EXPECT_FALSE(train::UpdateGuard::IsEdit(update))
      << "without an estimate, nothing counts as an edit";
}

}  // namespace
}  // namespace grapevine::script
