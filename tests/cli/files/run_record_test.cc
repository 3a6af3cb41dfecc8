#include "cli/files/run_record.h"

#include <sys/stat.h>

#include <cmath>
#include <filesystem>
#include <random>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;

// As users have stored it, so this text must not change.
constexpr char kRecordOfVersion1[] = R"({
  "command": ["python", "train.py"],
  "commit": "",
  "earlier_starts": [
    {"command": ["python"], "commit": "ab", "settings": null, "started": "2027-01-07T09:00:00Z"}
  ],
  "folder": "/project",
  "host": "lab",
  "job_file": "",
  "max_workers": 1000,
  "message": "",
  "min_workers": 1,
  "name": "first",
  "options": {"workers": 2},
  "progress": 0.5,
  "result": {"accuracy": 0.75},
  "settings": {"spec": {"workers": {"replicas": 2}}},
  "started": "2027-01-08T09:00:00.000000Z",
  "state": "Stopped",
  "training_loss": null,
  "updated": "2027-01-08T10:00:00.000000Z",
  "version": 1,
  "warnings": ["slow"],
  "workers": 2
})";

TEST(RunRecord, Version1OpensWhole) {
  const RunRecord record = ParseRunRecord(kRecordOfVersion1).value();
  EXPECT_EQ(record.name, "first");
  EXPECT_THAT(record.command, ElementsAre("python", "train.py"));
  EXPECT_EQ(ToJson(record), nlohmann::json::parse(kRecordOfVersion1));
  EXPECT_EQ(ParseRunRecord(std::string("\xef\xbb\xbf") + kRecordOfVersion1).value(), record);
}

TEST(RunRecord, OneOfALaterReleaseIsNotTakenForDamaged) {
  EXPECT_EQ(ParseRunRecord(R"({"version": 2})").status(),
            absl::FailedPreconditionError("its version 2 requires a newer release"));
}

TEST(RunRecord, ADamagedOneIsRefusedWithTheCause) {
  EXPECT_EQ(ParseRunRecord("{}").status(), absl::DataLossError("key 'name' not found"));
  const std::string deep = R"({"settings": )" + std::string(100'000, '[');
  for (const std::string& text : {std::string(), std::string("[]"), std::string(9, '\0'),
                                  deep + std::string(100'000, ']') + "}"}) {
    EXPECT_EQ(ParseRunRecord(text).status(), absl::DataLossError("it is not a JSON object"));
  }
}

TEST(RunRecord, AChangedTextIsRefusedOrGivesARecordThatCanBeStoredAgain) {
  std::mt19937 random(1);
  int opened = 0;
  for (int i = 0; i < 3000; ++i) {
    std::string text = kRecordOfVersion1;
    for (int changes = 1 + i % 3; changes > 0; --changes) {
      text[random() % text.size()] = static_cast<char>(random() % 256);
    }
    const auto record = ParseRunRecord(text);
    if (!record.ok()) continue;
    ++opened;
    EXPECT_EQ(ParseRunRecord(ToJson(*record).dump()).value(), *record) << text;
  }
  EXPECT_GT(opened, 10);
}

TEST(RunRecord, AHugeFileOrAPipeIsNotRead) {
  const TemporaryFolder temporary;
  const RunFolder folder(temporary.path());
  EXPECT_TRUE(absl::IsNotFound(ReadRunRecord(folder).status()));
  std::filesystem::resize_file(temporary.Write("grapevine-run.json", ""), kMaxRecordBytes + 1);
  EXPECT_THAT(ReadRunRecord(folder).status().ToString(), HasSubstr("has more than"));
  std::filesystem::remove(folder.record_file());
  ASSERT_EQ(mkfifo(folder.record_file().c_str(), 0600), 0);
  EXPECT_TRUE(absl::IsUnavailable(ReadRunRecord(folder).status()));
}

TEST(RunRecord, ANameMayHaveQuotesAndMarkupButCannotBeAPathOrAnOption) {
  for (const char* name : {"first", "lr=1e-3, \"best\"", "<b>it's</b", "größe"}) {
    EXPECT_EQ(CheckRunName(name).ok(), !std::string_view(name).contains('/')) << name;
  }
  for (const std::string& name :
       std::vector<std::string>{"", "..", ".hidden", "-f", "a ", "a/b", "a\nb", "\x1b[2J", "\xff",
                                std::string(101, 'x')}) {
    const absl::Status status = CheckRunName(name);
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << name;
    EXPECT_EQ(status.message().find_first_of("\n\x1b\xff"), std::string::npos);
  }
}

TEST(RunRecord, TheResultOfAnEarlierStartStaysUntilTheJobTrainsOn) {
  RunRecord record = Restarted(ParseRunRecord(kRecordOfVersion1).value(), {.command = {"typo"}});
  EXPECT_EQ(record.name, "first");
  EXPECT_THAT(record.earlier_starts.back().command, ElementsAre("python", "train.py"));
  Outcome outcome;
  NoteProgress(outcome, record);
  EXPECT_EQ(record.progress, 0.5);
  EXPECT_THAT(record.result, ElementsAre(Pair("accuracy", 0.75)));

  outcome.stats.samples = 10;
  outcome.stats.fraction = 0.6;
  NoteProgress(outcome, record);
  EXPECT_EQ(record.progress, 0.6);
  EXPECT_THAT(record.result, IsEmpty());

  outcome.stats.result =
      coordinator::Evaluation{.loss = 0.5, .accuracy = std::nan(""), .metrics = {{"f1", 0.25}}};
  NoteProgress(outcome, record);
  EXPECT_THAT(record.result, ElementsAre(Pair("f1", 0.25), Pair("loss", 0.5)));
}

TEST(RunRecord, WarningsAndStartsAreBounded) {
  RunRecord record{.started = "first"};
  for (int i = 0; i < 500; ++i) {
    record = Restarted(record, {.started = std::to_string(i)});
  }
  for (int i = 0; i < 500; ++i) NoteWarning(std::to_string(i / 2), record);
  EXPECT_EQ(record.warnings.size(), 32u);
  EXPECT_EQ(record.warnings.front(), "218");
  EXPECT_EQ(record.earlier_starts.size(), 100u);
  EXPECT_EQ(record.earlier_starts.front().started, "first");
  EXPECT_EQ(record.earlier_starts.back().started, "498");
}

}  // namespace
}  // namespace grapevine::files
