#include "operator/web/history_store.h"

#include <malloc.h>

#include <iostream>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::web {
namespace {

using nlohmann::json;

const coordinator::JobKey kDigits{"ml", "digits"};
const api::WallTime kCreated = *api::ParseWallTime("2026-01-01T00:00:00Z");

api::ObjectMeta DigitsMeta(const std::string& uid = "u") {
  return {.name = "digits",
          .name_space = "ml",
          .uid = uid,
          .creation_timestamp = api::FormatWallTime(kCreated)};
}

class HistoryStoreTest : public ::testing::Test {
 protected:
  void Take(int seconds, const std::vector<api::ObjectMeta>& jobs = {DigitsMeta()}) {
    history_.Take(jobs, kCreated + std::chrono::seconds(seconds),
                  [this](const coordinator::JobKey&) { return stats_; });
  }
  size_t Points() const { return history_.Series(kDigits)["seconds"].size(); }

  HistoryStore history_;
  coordinator::JobStats stats_{.stage = coordinator::Stage::kTraining};
};

TEST_F(HistoryStoreTest, RecordsPointsWhileTheJobTrains) {
  stats_.stage = coordinator::Stage::kWaiting;
  Take(1);
  EXPECT_EQ(Points(), 0u);
  stats_.stage = coordinator::Stage::kTraining;
  Take(2);
  Take(3);
  EXPECT_EQ(history_.Series(kDigits)["seconds"], json::parse("[2.0, 3.0]"));
  stats_.stage = coordinator::Stage::kDone;
  Take(4);
  EXPECT_EQ(Points(), 2u);
  stats_.stage = coordinator::Stage::kTraining;
  Take(5);
  EXPECT_EQ(Points(), 2u) << "a job that is over is looked at less often";
  Take(64);
  EXPECT_EQ(Points(), 3u);
}

TEST_F(HistoryStoreTest, AnotherJobOfTheNameBeginsAnew) {
  history_.Note(kDigits, kCreated, false, "before the first look");
  Take(1);
  EXPECT_EQ(history_.Events(kDigits, DigitsMeta()).size(), 1u);
  Take(2, {DigitsMeta("other")});
  EXPECT_EQ(Points(), 1u);
  EXPECT_EQ(history_.Events(kDigits, DigitsMeta()).size(), 0u);
}

TEST_F(HistoryStoreTest, ForgetsAJobThatIsGone) {
  history_.Note(kDigits, kCreated, false, "joined");
  Take(1);
  Take(2, {});
  EXPECT_EQ(Points(), 0u);
  EXPECT_EQ(history_.Events(kDigits, DigitsMeta()).size(), 0u);
}

TEST_F(HistoryStoreTest, KeepsTheLastEvents) {
  for (size_t i = 0; i < HistoryStore::kMostEvents; ++i) {
    history_.Note(kDigits, kCreated, false, "event " + std::to_string(i));
  }
  EXPECT_EQ(history_.Events(kDigits, DigitsMeta())[0]["text"], "event 0");
  const std::string text = "a" + std::string(HistoryStore::kMostText, ' ');
  history_.Note(kDigits, kCreated + std::chrono::milliseconds(1540), true, text);
  const json events = history_.Events(kDigits, DigitsMeta());
  EXPECT_EQ(events.size(), HistoryStore::kMostEvents);
  EXPECT_EQ(events[0]["text"], "event 1");
  EXPECT_EQ(events.back(), json({{"seconds", 1.5},
                                 {"warning", true},
                                 {"text", text.substr(0, HistoryStore::kMostText)}}));
}

TEST_F(HistoryStoreTest, IgnoresEventsThatSayNothingNew) {
  for (const char* text : {"PodsMade", "2 joined", "2 joined", "1 left", "2 joined"}) {
    history_.Note(kDigits, kCreated, false, text);
  }
  EXPECT_EQ(history_.Events(kDigits, DigitsMeta()).size(), 3u);
}

TEST_F(HistoryStoreTest, TakesLessThan20MiBForAHundredJobs) {
  std::vector<api::ObjectMeta> jobs;
  for (int i = 0; i < 100; ++i) {
    jobs.push_back(DigitsMeta());
    jobs.back().name = "job-" + std::to_string(i);
  }
  const size_t before = mallinfo2().uordblks;
  for (int second = 0; second < 2000; ++second) Take(second, jobs);
  for (const api::ObjectMeta& job : jobs) {
    for (size_t i = 0; i < HistoryStore::kMostEvents; ++i) {
      history_.Note({job.name_space, job.name}, kCreated, false,
                    std::to_string(i) + std::string(HistoryStore::kMostText, ' '));
    }
  }
  const size_t taken = mallinfo2().uordblks - before;
  EXPECT_LT(taken, 20u << 20);
  std::cout << taken / jobs.size() << " bytes a job\n";
}

}  // namespace
}  // namespace grapevine::web
