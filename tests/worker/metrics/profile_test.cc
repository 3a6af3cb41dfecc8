#include "worker/metrics/profile.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "tests/read_file.h"

namespace grapevine::worker::metrics {
namespace {

using gossip::Exchange;
using nlohmann::json;
using testing::HasSubstr;
using train::Activity;

class ProfileTest : public testing::Test {
 protected:
  ~ProfileTest() override { std::filesystem::remove(path_); }

  std::unique_ptr<Profile> Open(const std::string& worker = "digits-0-0",
                                size_t most_bytes = Profile::kMostBytes) {
    auto profile = Profile::Open(path_, worker, most_bytes);
    EXPECT_TRUE(profile.ok()) << profile.status();
    return *std::move(profile);
  }

  std::string Text() const { return ReadFile(path_); }

  // What has a duration.
  std::vector<json> Spans() const {
    std::vector<json> spans;
    for (const json& event : json::parse(Text())) {
      if (event["ph"] == "X") spans.push_back(event);
    }
    return spans;
  }

  const std::string path_ = testing::TempDir() + "/profile_" + std::to_string(getpid()) +
                            testing::UnitTest::GetInstance()->current_test_info()->name();
  const Time now_ = RealClock().Now();
};

Activity Step(Time begun, Time ended) {
  return {.kind = Activity::Kind::kStep, .begun = begun, .ended = ended};
}

TEST_F(ProfileTest, EachKindOfWorkHasARowAndLastsAsLongAsItDid) {
  auto profile = Open();
  const Time later = now_ + 2500us;
  profile->OnActivity({.begun = now_, .ended = later, .blocked = 70us});
  profile->OnActivity({.kind = Activity::Kind::kWaitForBatch, .begun = now_, .ended = later});
  profile->OnActivity({.kind = Activity::Kind::kPause, .begun = later, .ended = later + 1s});
  profile->OnActivity({.kind = Activity::Kind::kEvaluation, .begun = now_, .ended = later});
  profile->OnCopy(now_, later, /*done=*/true);
  profile->OnCheckpoint(now_, later, /*done=*/false);
  profile.reset();
  std::vector<std::string> found;
  for (const json& span : Spans()) found.push_back(span["name"]);
  EXPECT_THAT(found, testing::ElementsAre("step", "for a batch", "paused", "evaluation",
                                          "state transfer", "checkpoint failed"));
  const std::vector<json> spans = Spans();
  EXPECT_EQ(spans[0]["dur"], 2500);
  EXPECT_EQ(spans[0]["args"]["waited_for_store_us"], 70);
  EXPECT_EQ(spans[2]["dur"], 1'000'000);
  EXPECT_EQ(spans[1]["tid"], spans[2]["tid"]);
  EXPECT_EQ(spans[2]["ts"], spans[1]["ts"].get<int64_t>() + 2500);
  std::vector<std::string> rows;
  for (const json& event : json::parse(Text())) {
    if (event["name"] == "thread_name") rows.push_back(event["args"]["name"]);
  }
  EXPECT_THAT(rows, testing::ElementsAre("training", "waits", "exchanges", "joining", "checkpoints",
                                         "evaluations"));
}

TEST_F(ProfileTest, AnExchangeSaysWithWhomHowAndWhatCameOfIt) {
  gossip::Effects effects;
  const wire::ChunkGrid grid{.elements = 10, .chunk_elements = 10};
  Exchange offered({.peer = 7, .begun_here = true, .way = Exchange::Way::kInPlace}, grid, now_, 1s,
                   effects);
  offered.OnFrame(now_, {.kind = wire::Kind::kBusy}, {}, effects);
  Exchange accepted({.peer = 8}, grid, now_ + 5us, 1s, effects);
  accepted.SendChunk(effects);
  accepted.OnLost();
  auto profile = Open();
  profile->OnExchange(offered, now_ + 5us);
  profile->OnExchange(accepted, now_ + 9us);
  profile.reset();
  const std::vector<json> spans = Spans();
  ASSERT_EQ(spans.size(), 2u);
  EXPECT_EQ(spans[0]["name"], "busy");
  EXPECT_EQ(spans[0]["dur"], 5);
  EXPECT_EQ(spans[0]["args"], json({{"member", 7}, {"side", "active"}, {"through", "memory"}}));
  EXPECT_EQ(spans[1]["name"], "torn");
  EXPECT_EQ(spans[1]["args"], json({{"member", 8}, {"side", "passive"}, {"through", "gRPC"}}));
}

TEST_F(ProfileTest, TimesAreThoseOfTheWallClock) {
  const auto wall = [] {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return std::chrono::duration_cast<std::chrono::microseconds>(now).count();
  };
  const int64_t before = wall();
  auto profile = Open();
  const Time begun = RealClock().Now();
  profile->OnActivity(Step(begun, begun + 1ms));
  profile.reset();
  const int64_t begun_at = Spans().at(0)["ts"];
  EXPECT_GE(begun_at, before - 1000);
  EXPECT_LE(begun_at, wall() + 1000);
}

TEST_F(ProfileTest, WhatFollowsOneAnotherDoesNotOverlapHoweverItIsRounded) {
  auto profile = Open();
  Time begun = now_;
  for (int i = 0; i < 1000; ++i) {
    const Time ended = begun + 1000ns + i * 7ns;
    profile->OnActivity(Step(begun, ended));
    begun = ended;
  }
  profile->OnActivity(Step(begun, begun + 999ns));  // too short to be shown
  profile.reset();
  const std::vector<json> spans = Spans();
  ASSERT_EQ(spans.size(), 1000u);
  for (size_t i = 1; i < spans.size(); ++i) {
    ASSERT_EQ(spans[i]["ts"], spans[i - 1]["ts"].get<int64_t>() + spans[i - 1]["dur"].get<int>());
  }
}

TEST_F(ProfileTest, AWorkerMayHaveAnyName) {
  const std::string name = "a \"worker\"\\\n\xff";
  Open(name).reset();
  const json events = json::parse(Text());
  EXPECT_EQ(events[0]["args"]["name"], "a \"worker\"\\\n\xef\xbf\xbd");
}

TEST_F(ProfileTest, ManyThreadsWriteOneFile) {
  auto profile = Open();
  {
    std::vector<std::jthread> threads;
    threads.reserve(4);
    for (int i = 0; i < 4; ++i) {
      threads.emplace_back([&] {
        for (int n = 0; n < 500; ++n) profile->OnActivity(Step(now_, now_ + 1ms));
      });
    }
  }
  profile.reset();
  EXPECT_EQ(Spans().size(), 2000u);
}

TEST_F(ProfileTest, BeforeItsEndItLacksTheBracketAlone) {
  const auto profile = Open();
  profile->OnActivity(Step(now_, now_ + 1ms));
  EXPECT_TRUE(json::accept(Text() + "]")) << Text();
  EXPECT_THAT(Text(), HasSubstr("\"step\""));
}

TEST_F(ProfileTest, AFullFileIsClosedAndCanBeRead) {
  constexpr size_t kMostBytes = 2000;
  auto profile = Open("digits-0-0", kMostBytes);
  for (int i = 0; i < 100; ++i) profile->OnActivity(Step(now_, now_ + 1ms));
  EXPECT_GT(Spans().size(), 0u);
  const std::string text = Text();
  EXPECT_LE(text.size(), kMostBytes);
  EXPECT_GT(text.size(), kMostBytes - 200);
  profile->OnCopy(now_, now_ + 1us, true);
  profile.reset();
  EXPECT_EQ(Text(), text);
}

TEST_F(ProfileTest, TakesThePlaceOfAnOlderFile) {
  std::ofstream(path_) << std::string(5000, 'x');
  Open().reset();
  EXPECT_TRUE(json::accept(Text()));
}

TEST_F(ProfileTest, SaysWhyAFileCannotBeWritten) {
  for (const auto& [path, why] :
       {std::pair("/nonexistent/p.json", "No such file"), std::pair("/dev/full", "No space"),
        std::pair("/tmp", "Is a directory")}) {
    const absl::Status status = Profile::Open(path, "w").status();
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << path;
    EXPECT_THAT(std::string(status.message()), HasSubstr(std::string("--profile ") + path));
    EXPECT_THAT(std::string(status.message()), HasSubstr(why));
  }
}

}  // namespace
}  // namespace grapevine::worker::metrics
