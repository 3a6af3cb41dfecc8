#include "worker/script/logged_numbers.h"

#include <cmath>

#include "api/curve_limits.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"

namespace grapevine::script {
namespace {

using nlohmann::json;

TEST(LoggedNumbers, AReportTakesEachNumberOnceAndSkipsMalformedOnes) {
  LoggedNumbers logged;
  EXPECT_FALSE(logged.Note({{"kind", "next"}, {"logged_before", 3}}));
  EXPECT_TRUE(logged.Note(json::parse(
      R"({"kind": "numbers", "name": "a", "points": [[3, 0.5], 7, ["4", 1], [], [5, null]]})")));
  const LoggedNumbers::Taken taken = logged.Take();
  ASSERT_EQ(taken.numbers.size(), 2u);
  EXPECT_EQ(taken.numbers[0].step, 3);
  EXPECT_EQ(taken.numbers[0].value, 0.5);
  EXPECT_TRUE(std::isnan(taken.numbers[1].value));
  EXPECT_EQ(taken.complete_before, 3);
  EXPECT_TRUE(logged.Take().numbers.empty());
}

TEST(LoggedNumbers, NamesBeyondTheLimitsAreLeftOutWithAWarningButNeverTheLoss) {
  LoggedNumbers logged;
  const auto log = [&logged](const std::string& name) {
    logged.Note({{"kind", "numbers"}, {"name", name}, {"points", json::parse("[[1, 1]]")}});
  };
  log("0");
  EXPECT_EQ(logged.warning(), "");
  log(std::string(api::kLongestCurveName + 1, 'a'));
  EXPECT_NE(logged.warning(), "");
  for (int i = 1; i < 500; ++i) log(std::to_string(i));
  log("loss");
  const LoggedNumbers::Taken taken = logged.Take();
  EXPECT_EQ(taken.numbers.size(), api::kMostLoggedCurves);
  EXPECT_EQ(taken.numbers.back().name, "loss");
}

TEST(LoggedNumbers, KeepsALimitedNumberWhileNobodyTakesThem) {
  LoggedNumbers logged;
  const json message = json::parse(R"({"kind": "numbers", "name": "a", "points": [[1, 1]]})");
  for (size_t i = 0; i <= api::kMostUnsentPoints; ++i) logged.Note(message);
  EXPECT_TRUE(logged.is_half_full());
  EXPECT_EQ(logged.Take().numbers.size(), api::kMostUnsentPoints);
}

}  // namespace
}  // namespace grapevine::script
