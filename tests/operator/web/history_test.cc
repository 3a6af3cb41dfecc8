#include "operator/web/history.h"

#include <cmath>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::web {
namespace {

using nlohmann::json;

coordinator::JobStats Training(int64_t lost = 0) {
  coordinator::JobStats stats;
  stats.graph_members = 4;
  stats.joined = 5;
  stats.lost = lost;
  return stats;
}

TEST(History, HasAColumnForEachFigureAndNullForWhatIsNotKnown) {
  History history;
  history.Add(0.04, Training());
  coordinator::JobStats stats = Training(1);
  stats.samples_per_second = 1000;
  stats.consensus_distance = 0.123456;
  history.Add(123456.78, stats);
  EXPECT_EQ(history.Columns(), json::parse(R"({
    "seconds": [0.04, 123456.78],
    "samplesPerSecond": [null, 1000.0], "consensusDistance": [null, 0.1235],
    "members": [4.0, 4.0], "joined": [5.0, 5.0], "left": [0.0, 0.0], "lost": [0.0, 1.0]})"));
}

TEST(History, KeepsADistanceThatDoesNotFitInAnInteger) {
  for (const double distance : {1e19, -1e19, 1e30, 1e300}) {
    History history;
    coordinator::JobStats stats = Training();
    stats.consensus_distance = distance;
    history.Add(0, stats);
    EXPECT_NEAR(history.Columns()["consensusDistance"][0].get<double>() / distance, 1, 1e-3);
  }
}

TEST(History, GetsThinnerAsItGrowsAndKeepsTheWholeTime) {
  History history;
  int taken = 0;
  int lost = 0;
  constexpr int kSeconds = 100'000;
  for (double second = 0; second <= kSeconds; second += History::kFirstInterval) {
    if (std::fmod(second, 1000) == 999) ++lost;
    if (!history.Takes(second)) continue;
    history.Add(second, Training(lost));
    ++taken;
  }
  EXPECT_LT(taken, 10'000) << "what nobody keeps is not measured";
  const json columns = history.Columns();
  const auto seconds = columns["seconds"].get<std::vector<double>>();
  EXPECT_LE(seconds.size(), History::kMostPoints);
  EXPECT_GE(seconds.size(), History::kMostPoints / 2);
  EXPECT_EQ(seconds.front(), 0);
  EXPECT_GT(seconds.back(), kSeconds - 200);
  EXPECT_GE(columns["lost"].back(), lost - 1);
}

}  // namespace
}  // namespace grapevine::web
