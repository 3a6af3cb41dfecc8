#include "operator/coordinator/curves.h"

#include <cmath>

#include "api/curve_limits.h"
#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::vector<std::string> Closed(Curves& curves, int64_t before = Curves::kLastStep + 1) {
  std::vector<std::string> texts;
  for (const topology::v1::Point& point : curves.Close(before)) {
    texts.push_back(fmt::format("{} {} {}", point.step(), point.name(), point.value()));
  }
  return texts;
}

TEST(Curves, AveragesEachNameAtEachStepAndClosesThemInOrder) {
  Curves curves;
  curves.Add("b", 2, 1);
  curves.Add("a", 2, std::nan(""));
  curves.Add("b", 1, 5);
  curves.Add("b", 2, 2);
  curves.Add("b", 3, 7);
  EXPECT_THAT(Closed(curves, 3), ElementsAre("1 b 5", "2 a nan", "2 b 1.5"));
  EXPECT_THAT(Closed(curves), ElementsAre("3 b 7"));
}

TEST(Curves, RoundsStepsUpToFourDigits) {
  Curves curves;
  for (const int step : {9'999, 10'000, 10'001, 10'010, 99'991, 1'234'001})
    curves.Add("a", step, step);
  EXPECT_THAT(Closed(curves), ElementsAre("9999 a 9999", "10000 a 10000", "10010 a 10005.5",
                                          "100000 a 99991", "1235000 a 1234001"));
}

TEST(Curves, ALateValueCountsUnlessItsCurveHasPassedItsStep) {
  Curves curves;
  curves.Add("loss", 7, 1);
  Closed(curves);
  curves.Add("loss", 7, 2);
  curves.Add("score", 5, 3);
  EXPECT_THAT(Closed(curves), ElementsAre("5 score 3"));
}

TEST(Curves, IgnoresWhatIsBeyondItsLimits) {
  Curves curves;
  curves.Add("", 1, 1);
  curves.Add(std::string(api::kLongestCurveName + 1, 'a'), 1, 1);
  for (const int64_t step : {int64_t{-1}, INT64_MAX}) curves.Add("a", step, 1);
  EXPECT_THAT(Closed(curves), IsEmpty());
  for (size_t i = 0; i < 2 * api::kMostCurves; ++i) curves.Add(std::to_string(i), 1, 1);
  EXPECT_EQ(Closed(curves).size(), api::kMostCurves);
}

TEST(Curves, DrawsEvenlySpacedPointsAndTheLastOne) {
  Curves curves;
  for (int step = 0; step < 5000; ++step) {
    curves.Add("a", step, -step);
    Closed(curves);
    const DrawnCurve& drawn = curves.drawn()->at("a");
    ASSERT_LE(drawn.size(), Curves::kMostDrawn);
    ASSERT_GE(drawn.size(), std::min<size_t>(step + 1, Curves::kMostDrawn / 2));
    ASSERT_EQ(drawn.back(), DrawnCurve::value_type(step, -step));
    for (size_t i = 0; i + 1 < drawn.size(); ++i) {
      ASSERT_EQ(drawn[i].first, static_cast<int64_t>(i) * drawn[1].first) << step;
    }
  }
}

TEST(Curves, StepsThatAreTrainedAgainGetNewPoints) {
  Curves curves;
  for (const int step : {1, 2, 3}) curves.Add("a", step, 1);
  Closed(curves);
  curves.Reopen();
  curves.Add("a", 2, 5);
  EXPECT_THAT(Closed(curves), ElementsAre("2 a 5"));
  EXPECT_EQ(curves.drawn()->at("a"), DrawnCurve({{1, 1}, {2, 5}}));
}

}  // namespace
}  // namespace grapevine::coordinator
