#include "operator/web/job_json.h"

#include <limits>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::web {
namespace {

using nlohmann::json;

constexpr Time kNow{100s};

// Three members, and a fourth worker that copies its model.
JobNow Digits() {
  JobNow now{.at = kNow};
  now.job.metadata = {.name = "digits", .name_space = "ml", .uid = "u"};
  now.job.spec.workers.replicas = 4;
  now.job.status.conditions = {{.type = api::kFailed, .status = "False"},
                               {.type = api::kRunning, .status = "True"},
                               {.type = api::kInitialized, .status = "True"}};
  now.coordinator.known = true;
  now.coordinator.epoch = 7;
  now.coordinator.graph = std::make_shared<const graph::Graph>(
      *graph::Graph::Make({{.id = 1, .side = api::Side::kActive},
                           {.id = 2, .side = api::Side::kPassive},
                           {.id = 3, .side = api::Side::kActive}},
                          std::vector<graph::Edge>{{.active = 1, .passive = 2}}));
  now.stats.stage = coordinator::Stage::kTraining;
  now.stats.graph_members = 3;
  for (const api::MemberId id : {1, 2, 3, 4}) {
    const std::string pod = "digits-" + std::to_string(id);
    now.coordinator.registrants.push_back(
        {.rules = {.id = id, .pod = pod, .assigned = membership::Role::kCopy},
         .address = "10.0.0.1:7071"});
    if (id == 4) continue;
    now.stats.members.push_back(
        {.id = id, .pod = pod, .alive = true, .steps = 10, .samples_per_second = 1000.0 / id});
  }
  return now;
}

TEST(JobJson, ShowsEachMemberWithItsStateAndStatistics) {
  const json members = JobJson(Digits())["members"];
  ASSERT_EQ(members.size(), 4u);
  EXPECT_EQ(members["1"], json({{"pod", "digits-1"},
                                {"address", "10.0.0.1:7071"},
                                {"side", "active"},
                                {"state", "training"},
                                {"steps", 10},
                                {"exchanges", 0},
                                {"exchangedWith", json::object()},
                                {"samplesPerSecond", 1000.0},
                                {"loss", 0.0},
                                {"staleness", 0.0}}));
  EXPECT_EQ(members["4"],
            json({{"pod", "digits-4"}, {"address", "10.0.0.1:7071"}, {"state", "copying"}}));
}

TEST(JobJson, SaysWithWhomAMemberExchanged) {
  JobNow now = Digits();
  now.stats.members[0].partners.push_back({.member = 2, .exchanges = 7});
  const json members = JobJson(now)["members"];
  EXPECT_EQ(members["1"]["exchangedWith"], json({{"2", 7}}));
  EXPECT_EQ(members["2"]["exchangedWith"], json::object());
}

TEST(JobJson, ListsUnhealthyWorkers) {
  JobNow now = Digits();
  EXPECT_FALSE(JobJson(now).contains("unhealthyWorkers"));
  now.coordinator.registrants[1].suspect = true;
  now.job.status.unhealthy_workers = {{2, "digits-2", "b", api::kStalled, "for 9 s"}};
  const json job = JobJson(now);
  EXPECT_EQ(job["members"]["2"]["state"], "unhealthy");
  EXPECT_EQ(job["unhealthyWorkers"], json::parse(R"([{"member": 2, "pod": "digits-2", "node": "b",
      "reason": "Stalled", "message": "for 9 s", "state": "Suspect"}])"));
}

TEST(JobJson, SlowedIsLessThanAThirdAsFastAsTheMedian) {
  JobNow now = Digits();
  now.stats.members[2].samples_per_second = 166;
  const json members = JobJson(now)["members"];
  EXPECT_EQ(members["1"]["state"], "training");
  EXPECT_EQ(members["3"]["state"], "slowed");
}

TEST(JobJson, SlowedIsWhoWasSlowedDownWhereThatIsKnown) {
  JobNow now = Digits();
  now.stats.members[2].samples_per_second = 1;
  now.run = {.slowed = {"digits-1"}};
  const json members = JobJson(now)["members"];
  EXPECT_EQ(members["1"]["state"], "slowed");
  EXPECT_EQ(members["3"]["state"], "training");
}

TEST(JobJson, WhoLeftStaysForAWhile) {
  JobNow now = Digits();
  now.stats.changes = {
      {.member = 7, .pod = "digits-7", .joined = true, .noticed = kNow},
      {.member = 8, .pod = "digits-8", .lost = true, .noticed = kNow - kFarewell - 1ns},
      {.member = 9, .pod = "digits-9", .lost = true, .noticed = kNow - kFarewell},
      {.member = 10, .pod = "digits-10", .noticed = kNow}};
  const json members = JobJson(now)["members"];
  EXPECT_EQ(members.size(), 6u);
  EXPECT_EQ(members["9"], json({{"pod", "digits-9"}, {"state", "lost"}}));
  EXPECT_EQ(members["10"]["state"], "left");
}

TEST(JobJson, EdgesAreListedUnlessTheGraphIsComplete) {
  JobNow now = Digits();
  json job = JobJson(now);
  EXPECT_EQ(job["complete"], false);
  EXPECT_EQ(job["edges"], json::parse("[[1, 2]]"));
  EXPECT_EQ(job["epoch"], 7);
  now.coordinator.graph = std::make_shared<const graph::Graph>(
      *graph::Graph::MakeComplete({{.id = 1, .side = api::Side::kActive}}));
  job = JobJson(now);
  EXPECT_EQ(job["complete"], true);
  EXPECT_FALSE(job.contains("edges"));
}

TEST(SummaryJson, TheStateIsTheFirstTrueCondition) {
  JobNow now = Digits();
  const auto state = [&] { return SummaryJson(now)["state"]; };
  EXPECT_EQ(state(), "Running");
  now.stats.stage = coordinator::Stage::kFinalizing;
  EXPECT_EQ(state(), "Finishing");
  now.job.status.conditions[0] = {
      .type = api::kFailed, .status = "True", .reason = "Stopped", .message = "by the user"};
  EXPECT_EQ(state(), "Stopped");
  EXPECT_EQ(SummaryJson(now)["message"], "by the user");
  now.job.status.conditions[0].reason = "BackoffLimitExceeded";
  EXPECT_EQ(state(), "Failed");
  now.job.status.conditions.clear();
  EXPECT_EQ(state(), "Starting");
}

TEST(SummaryJson, NamesTheAlgorithm) {
  JobNow now = Digits();
  now.job.spec.algorithm = api::Algorithm::kDPsgd;
  EXPECT_EQ(SummaryJson(now)["algorithm"], "DPSGD");
}

TEST(SummaryJson, SaysWhatKeepsAJobFromRunning) {
  JobNow now = Digits();
  now.job.status.conditions[1] = {
      .type = api::kRunning, .status = "True", .message = "3 members, 1 needed"};
  EXPECT_FALSE(SummaryJson(now).contains("message"));
  now.job.status.conditions[1].status = "False";
  now.job.status.conditions[1].message = "0 members, 1 needed; digits-0-0 waits: no such image";
  const json job = SummaryJson(now);
  EXPECT_EQ(job["state"], "Starting");
  EXPECT_EQ(job["message"], "0 members, 1 needed; digits-0-0 waits: no such image");
}

TEST(SummaryJson, ListsWarnings) {
  JobNow now = Digits();
  EXPECT_FALSE(SummaryJson(now).contains("warnings"));
  now.job.status.conditions.push_back(
      {.type = api::kCheckpointFailing, .status = "True", .message = "the disk is full"});
  EXPECT_EQ(SummaryJson(now)["warnings"], json::parse(R"(["the disk is full"])"));
}

TEST(SummaryJson, LeavesOutWhatIsNotKnownAndRoundsTheRest) {
  JobNow now = Digits();
  json job = SummaryJson(now);
  for (const char* name : {"loss", "accuracy", "samplesPerSecond", "remainingSeconds"}) {
    EXPECT_FALSE(job.contains(name)) << name;
  }
  now.stats.loss = 0.0123456;
  now.stats.samples_per_second = 123456;
  now.stats.evaluations = {{.accuracy = 0.98765}};
  job = SummaryJson(now);
  EXPECT_EQ(job["loss"], 0.01235);
  EXPECT_EQ(job["samplesPerSecond"], 123500);
  EXPECT_EQ(job["accuracy"], 0.9877);
  now.stats.result = {.accuracy = std::numeric_limits<double>::quiet_NaN()};
  EXPECT_FALSE(SummaryJson(now).contains("accuracy"));
}

TEST(SummaryJson, OfAJobThatTheCoordinatorDoesNotKnowTheStatusSaysHowItEnded) {
  JobNow now{.coordinator = {.graph = std::make_shared<const graph::Graph>()}};
  now.job.status.progress.percent = 50;
  now.job.status.result = {.accuracy = 0.5};
  const json job = SummaryJson(now);
  EXPECT_EQ(job["progress"], 0.5);
  EXPECT_EQ(job["accuracy"], 0.5);
}

TEST(SummaryJson, ADivergedJobIsNotOnlyDegraded) {
  JobNow now = Digits();
  for (const char* type : {api::kDegraded, api::kDiverged}) {
    now.job.status.conditions.push_back({.type = type, .status = "True"});
  }
  EXPECT_EQ(SummaryJson(now)["state"], "Diverged");
}

TEST(JobJson, AWorkerThatPausesForSeveralOfItsStepsHasNoSpeed) {
  JobNow now = Digits();
  now.coordinator.registrants[0].pause = 6s;
  now.coordinator.registrants[0].described_pause = "no progress for 6 s";
  now.stats.members[0].trainer_seconds = 50;  // of 10 steps
  EXPECT_EQ(JobJson(now)["members"]["1"]["samplesPerSecond"], 1000);
  now.stats.members[0].trainer_seconds = 10;
  const json member = JobJson(now)["members"]["1"];
  EXPECT_EQ(member["samplesPerSecond"], 0);
  EXPECT_EQ(member["pause"], "no progress for 6 s");
}

TEST(JobJson, ListsThePodsWhoseWorkersHaveNoModelYet) {
  JobNow now = Digits();
  now.pods = {"digits-1", "digits-4", "digits-5"};
  EXPECT_EQ(JobJson(now)["starting"], json::array({"digits-5"}));
}

TEST(JobJson, OnlyReadersWithACredentialGetPathsAndTheNamesOfAScriptsNumbers) {
  JobNow now = Digits();
  now.job.spec.scripted = true;
  now.job.status.conditions[0] = {.type = api::kFailed, .status = "True", .reason = "Stopped"};
  now.job.status.result = {.loss = 2, .checkpoint = "/SECRET/1", .metrics = {{"SECRET", 3}}};
  now.stats.curves = std::make_shared<coordinator::DrawnCurves>(coordinator::DrawnCurves{
      {"loss", {{1, 0.123456}, {2, std::numeric_limits<double>::infinity()}}},
      {"SECRET", {{1, 1}}},
      {"result/loss", {{2, 2}}}});
  now.run = {.resume_command = "grapevine resume SECRET"};
  const json job = JobJson(now);
  EXPECT_EQ(job["curves"],
            json::parse(R"({"loss": {"1": 0.1235, "2": "NaN"}, "SECRET": {"1": 1}})"));
  EXPECT_EQ(job["result"], json({{"loss", 2}, {"SECRET", 3}}));
  EXPECT_EQ(job["checkpoint"], "/SECRET/1");
  EXPECT_EQ(job["resumeCommand"], "grapevine resume SECRET");
  now.is_public = true;
  EXPECT_THAT(JobJson(now).dump(), ::testing::Not(::testing::HasSubstr("SECRET")));
  EXPECT_EQ(JobJson(now)["curves"]["loss"], job["curves"]["loss"]);
}

}  // namespace
}  // namespace grapevine::web
