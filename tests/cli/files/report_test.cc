#include "cli/files/report.h"

#include <cmath>
#include <filesystem>
#include <fstream>

#include "gtest/gtest.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

Outcome ExampleOutcome() {
  Outcome outcome{.job = "digits", .uid = "u1", .result = JobResult::kSucceeded, .seconds = 12.5};
  outcome.training_seconds = 10;
  outcome.events.push_back({"kill=1", 3.5, 0.01, 0.002});
  outcome.events.push_back({"99%:scale=6", std::nullopt, std::nullopt, std::nullopt});
  outcome.stats.samples = 2000;
  outcome.stats.joined = 5;
  outcome.stats.lost = 1;
  outcome.stats.exchanges.completed = 4;
  outcome.stats.exchanges.seconds[10] = 4;
  outcome.stats.exchanges.seconds_max = 0.5;
  outcome.stats.members.push_back({.id = 1, .pod = "digits-0-0", .steps = 100});
  return outcome;
}

std::string KeysOf(const nlohmann::json& object) {
  std::string keys;
  for (const auto& [key, value] : object.items()) keys += (keys.empty() ? "" : " ") + key;
  return keys;
}

TEST(Report, ListsUnhealthyWorkersAndWhyTheJobDiverged) {
  Outcome outcome = ExampleOutcome();
  EXPECT_EQ(ReportJson(outcome)["unhealthy_workers"], nlohmann::json::array());
  outcome.diverged = "why";
  outcome.unhealthy_workers = {{2, "digits-1-0", "b", api::kStalled, "for 9 s", api::kLeft}};
  const nlohmann::json report = ReportJson(outcome);
  EXPECT_EQ(report["diverged"], "why");
  EXPECT_EQ(report["unhealthy_workers"], nlohmann::json::parse(R"([{"member": 2, "node": "b",
      "pod": "digits-1-0", "reason": "Stalled", "message": "for 9 s", "state": "Left"}])"));
}

// Programs read the report, so its keys must not change.
TEST(Report, HasTheReleasedKeys) {
  Outcome outcome = ExampleOutcome();
  outcome.stats.exchange.emplace();
  const nlohmann::json report = ReportJson(outcome);
  EXPECT_EQ(KeysOf(report),
            "accuracy algorithm consensus_distance data_epochs diverged events exchange exchanges "
            "final_checkpoint graph job loss members message metrics name per_member samples "
            "samples_per_second seconds settled settled_by settling_seconds state summary "
            "test_samples total_data_epochs training_seconds uid unhealthy_workers warning "
            "warnings");
  EXPECT_EQ(KeysOf(report["events"][0]), "at fired noticed_after published_after what");
  EXPECT_EQ(KeysOf(report["exchange"]), "encoding every_steps megabits_per_second");
  EXPECT_EQ(KeysOf(report["exchanges"]),
            "busy completed refused seconds_max seconds_p50 seconds_p99 timed_out torn");
  EXPECT_EQ(KeysOf(report["graph"]), "changes epoch");
  EXPECT_EQ(KeysOf(report["members"]), "joined left lost");
  EXPECT_EQ(
      KeysOf(report["per_member"][0]),
      "averages blocked_seconds bytes_received bytes_sent copy_seconds device exchanges id "
      "mean_staleness_steps missed_averages pod samples samples_per_second steps trainer_seconds");
}

TEST(Report, HasTheJobsTotals) {
  const nlohmann::json report = ReportJson(ExampleOutcome());
  EXPECT_EQ(report["state"], "Succeeded");
  EXPECT_EQ(report["samples_per_second"], 200);
  EXPECT_EQ(report["members"]["joined"], 5);
  EXPECT_EQ(report["exchanges"]["completed"], 4);
  EXPECT_EQ(report["exchanges"]["seconds_p50"], api::ExchangeBoundSeconds(10));
  EXPECT_EQ(report["per_member"][0]["steps"], 100);
}

TEST(Report, SaysWhatIsDoubtful) {
  Outcome outcome = ExampleOutcome();
  EXPECT_EQ(ReportJson(outcome)["warning"], "");
  outcome.warning = "the loss is high";
  EXPECT_EQ(ReportJson(outcome)["warning"], "the loss is high");
}

TEST(Report, SaysHowTheMembersMet) {
  Outcome outcome = ExampleOutcome();
  const auto said = [&outcome] {
    nlohmann::json report = ReportJson(outcome);
    return nlohmann::json{report["settled"], report["settled_by"], report["settling_seconds"]}
        .dump();
  };
  EXPECT_EQ(said(), "[false,null,null]");
  outcome.stats.meeting = api::Meeting{.way = api::Meeting::Way::kTree, .seconds = 8.5};
  EXPECT_EQ(said(), R"([true,"tree",8.5])");
  outcome.stats.meeting = api::Meeting{.way = api::Meeting::Way::kExchanges, .seconds = 20.5};
  EXPECT_EQ(said(), R"([true,"exchanges",20.5])");
  outcome.stats.meeting = api::Meeting{.seconds = 30.5, .apart = {"digits-0-0"}};
  EXPECT_EQ(said(), "[false,null,30.5]");
}

TEST(Report, ARateIsOfWhatThisRunTrained) {
  Outcome outcome = ExampleOutcome();
  outcome.stats.samples_before = 1500;
  EXPECT_EQ(ReportJson(outcome)["samples"], 2000);
  EXPECT_EQ(ReportJson(outcome)["samples_per_second"], 50);
}

TEST(Report, ListsEventsThatNeverFired) {
  const nlohmann::json events = ReportJson(ExampleOutcome())["events"];
  ASSERT_EQ(events.size(), 2u);
  EXPECT_EQ(events[0]["fired"], true);
  EXPECT_EQ(events[0]["at"], 3.5);
  EXPECT_EQ(events[1]["fired"], false);
  EXPECT_TRUE(events[1]["at"].is_null());
}

TEST(Report, PrefersTheFinalResultToTheLastEvaluation) {
  Outcome outcome = ExampleOutcome();
  EXPECT_TRUE(ReportJson(outcome)["accuracy"].is_null());
  outcome.stats.evaluations.push_back({.loss = 0.5, .accuracy = 0.9});
  EXPECT_EQ(ReportJson(outcome)["accuracy"], 0.9);
  outcome.stats.result = coordinator::Evaluation{.loss = 0.2, .accuracy = 0.97, .samples = 10000};
  EXPECT_EQ(ReportJson(outcome)["accuracy"], 0.97);
  EXPECT_EQ(ReportJson(outcome)["test_samples"], 10000);
}

TEST(Report, HasTheMetricsOfAScript) {
  Outcome outcome = ExampleOutcome();
  EXPECT_EQ(ReportJson(outcome)["metrics"], nlohmann::json::object());
  outcome.stats.result = coordinator::Evaluation{
      .loss = std::nan(""), .accuracy = 0.5, .metrics = {{"f1", 0.75}, {"none", std::nan("")}}};
  const nlohmann::json report = ReportJson(outcome);
  EXPECT_EQ(report["metrics"], nlohmann::json({{"f1", 0.75}, {"none", nullptr}}));
  EXPECT_EQ(report["accuracy"], 0.5);
  EXPECT_TRUE(report["loss"].is_null());
  EXPECT_TRUE(report["test_samples"].is_null());
}

TEST(Report, WritesNumbersThatAreNoneAsNull) {
  Outcome outcome = ExampleOutcome();
  outcome.training_seconds = 0;
  outcome.stats.consensus_distance = std::nan("");
  const nlohmann::json report = ReportJson(outcome);
  EXPECT_TRUE(report["consensus_distance"].is_null());
  EXPECT_EQ(report["samples_per_second"], 0);
}

TEST(WriteReport, ReplacesTheFileOrSaysWhyNot) {
  const TemporaryFolder folder;
  const auto path = std::filesystem::path(folder.path()) / "report.json";
  ASSERT_TRUE(WriteReport(path, {{"state", "Failed"}}).ok());
  ASSERT_TRUE(WriteReport(path, {{"state", "Succeeded"}}).ok());
  std::ifstream file(path);
  EXPECT_EQ(nlohmann::json::parse(file)["state"], "Succeeded");
  const absl::Status status = WriteReport("/nonexistent/report.json", {});
  EXPECT_FALSE(status.ok());
  EXPECT_NE(status.message().find("/nonexistent/report.json"), std::string::npos);
}

TEST(WriteReport, TouchesNoFileBesideTheReport) {
  const TemporaryFolder folder;
  const std::string path = folder.path() + "/report.json";
  const std::string other = folder.Write("report.json.part", "notes");
  ASSERT_TRUE(CheckReportPath(path).ok());
  ASSERT_TRUE(WriteReport(path, {}).ok());
  EXPECT_EQ(ReadFile(other), "notes");
}

TEST(CheckReportPath, RefusesWhatCannotBeWrittenAndLeavesNothingBehind) {
  const TemporaryFolder folder;
  const auto path = std::filesystem::path(folder.path()) / "report.json";
  EXPECT_TRUE(CheckReportPath(path).ok());
  EXPECT_TRUE(std::filesystem::is_empty(folder.path()));
  for (const std::string bad : {"/nonexistent/report.json", "/dev/null", "/"}) {
    const absl::Status status = CheckReportPath(bad);
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << bad;
    EXPECT_EQ(status.message().find("--report"), 0u);
    EXPECT_NE(status.message().find(" " + bad), std::string::npos);
  }
}

}  // namespace
}  // namespace grapevine::files
