#include "cli/files/run_recorder.h"

#include <filesystem>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

class RunRecorderTest : public ::testing::Test {
 protected:
  RunFolder Folder(const std::string& digit) const {
    return RunFolder::Create(temporary_.path(), digit + "0000000-0000-0000-0000-000000000000")
        .value();
  }
  // The run's name, or the error.
  std::string Begin(const std::string& uid, const std::string& name) const {
    RunRecorder recorder(Folder(uid), /*is_new=*/false);
    const absl::Status status = recorder.Begin({.name = name}, "train");
    return status.ok() ? ReadRunRecord(Folder(uid))->name : std::string(status.message());
  }

  const TemporaryFolder temporary_;
};

TEST_F(RunRecorderTest, RunsAreNumberedAndKeepTheirNames) {
  EXPECT_EQ(Begin("a", ""), "train-1");
  EXPECT_EQ(Begin("b", "train-7"), "train-7");
  EXPECT_EQ(Begin("c", ""), "train-8");
  EXPECT_EQ(Begin("a", ""), "train-1");
  EXPECT_EQ(Begin("a", "train-1"), "train-1");
  EXPECT_EQ(Begin("a", "best"), "best");
}

TEST_F(RunRecorderTest, ANameThatIsTakenIsRefused) {
  Begin("a", "first");
  Begin("b", "second");
  for (const char* uid : {"b", "c"}) {
    EXPECT_THAT(Begin(uid, "first"),
                testing::HasSubstr("taken by the run in " + Folder("a").path()));
  }
  EXPECT_EQ(ReadRunRecord(Folder("b"))->name, "second");
}

TEST_F(RunRecorderTest, OnlyTheRunsOwnCurvesFollowItsName) {
  const std::string curves = Folder("a").path() + "/curves/";
  Begin("a", "first");
  temporary_.Write(curves + "of-the-user/events", "");
  Begin("a", "second");
  EXPECT_TRUE(std::filesystem::exists(curves + "of-the-user"));
  temporary_.Write(curves + "second/events", "");
  RunRecorder recorder(Folder("a"), /*is_new=*/false);
  ASSERT_TRUE(recorder.Begin({.name = "third"}, "train").ok());
  EXPECT_TRUE(std::filesystem::exists(curves + "third"));
  recorder.Abandon();
  EXPECT_TRUE(std::filesystem::exists(curves + "second"));
}

TEST_F(RunRecorderTest, ACopyOfARecordTakesNoName) {
  Begin("a", "first");
  std::filesystem::rename(Folder("a").path(), temporary_.path() + "/copy");
  EXPECT_EQ(Begin("b", "first"), "first");
}

TEST_F(RunRecorderTest, TheRecordOfALaterReleaseIsLeftUnchanged) {
  const std::string file = temporary_.Write(Folder("a").record_file(), R"({"version": 2})");
  RunRecorder recorder(Folder("a"), /*is_new=*/false);
  EXPECT_TRUE(absl::IsInvalidArgument(recorder.Begin({}, "train")));
  recorder.Abandon();
  EXPECT_EQ(ReadFile(file), R"({"version": 2})");
}

TEST_F(RunRecorderTest, AStartThatIsAbandonedLeavesWhatWasThere) {
  RunRecorder first(Folder("a"), /*is_new=*/true);
  ASSERT_TRUE(first.Begin({.command = {"right"}}, "train").ok());
  ASSERT_TRUE(first.End({.result = JobResult::kStopped}).ok());
  RunRecorder second(Folder("a"), /*is_new=*/false);
  ASSERT_TRUE(second.Begin({.command = {"wrong"}}, "train").ok());
  second.Abandon();
  EXPECT_EQ(ReadRunRecord(Folder("a")).value(), first.record());
  first.Abandon();
  EXPECT_TRUE(std::filesystem::is_empty(temporary_.path()));
}

TEST_F(RunRecorderTest, ARecordThatCannotBeReadIsKeptAndReportedOnce) {
  std::filesystem::create_symlink(Folder("a").record_file(), Folder("a").record_file());
  RunRecorder recorder(Folder("a"), /*is_new=*/false);
  EXPECT_TRUE(recorder.Begin({}, "train").ok());
  EXPECT_TRUE(absl::IsUnavailable(recorder.Update({}, 1)));
  EXPECT_TRUE(recorder.Update({}, 1).ok());
  recorder.Abandon();
  EXPECT_TRUE(std::filesystem::is_symlink(Folder("a").record_file()));
}

}  // namespace
}  // namespace grapevine::files
