#include "cli/files/run_folder.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "base/volume_read.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cli/files/fake_checkpoint.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

using ::testing::HasSubstr;

class RunFolderTest : public ::testing::Test {
 protected:
  const TemporaryFolder temporary_;
  const std::string checkpoints_ = temporary_.path();
};

TEST_F(RunFolderTest, EachRunHasAUidAndAFolderForLogs) {
  const auto first = ChooseUid("", checkpoints_);
  const auto second = ChooseUid("", checkpoints_);
  ASSERT_TRUE(first.ok() && second.ok());
  EXPECT_NE(*first, *second);
  const auto folder = RunFolder::Create(checkpoints_, *first);
  ASSERT_TRUE(folder.ok()) << folder.status();
  EXPECT_TRUE(std::filesystem::is_directory(folder->logs()));
  EXPECT_FALSE(folder->HasCheckpoint().value());
}

TEST_F(RunFolderTest, KeepsTheFirstWeightsWithTheirFrozenTensorsFromAnyVolume) {
  for (const std::string volume : {checkpoints_.c_str(), "/dev/shm"}) {
    const auto folder = RunFolder::Create(checkpoints_, *ChooseUid("", checkpoints_));
    const std::string trained = FakeCheckpoint("other", 10, "a");
    const std::string notes = temporary_.Write(folder->path() + "/from/notes", "");
    std::string source;
    {
      const TemporaryFolder other(volume);
      source = other.Write("10.safetensors", trained);
      other.Write("frozen/b.safetensors", "of another checkpoint");
      other.Write("frozen/a.safetensors", "frozen");
      std::filesystem::create_directories(folder->path() + "/from/frozen");
      std::ofstream(folder->FirstWeightsFile(source)) << "tra";  // of a start that was killed
      std::ofstream(folder->path() + "/from/frozen/a.safetensors") << "fro";
      EXPECT_EQ(folder->KeptSource().value(), "");
      ASSERT_EQ(folder->KeepFirstWeights(source), absl::OkStatus());
    }
    EXPECT_EQ(folder->KeptSource().value(), source);
    EXPECT_EQ(ReadWholeFile(folder->FirstWeightsFile(source)).value(), trained);
    EXPECT_FALSE(std::filesystem::exists(folder->path() + "/from/frozen/b.safetensors"));
    EXPECT_EQ(ReadWholeFile(folder->path() + "/from/frozen/a.safetensors").value(), "frozen");
    EXPECT_FALSE(folder->HasCheckpoint().value());
    EXPECT_THAT(std::string(folder->KeepFirstWeights(source + "x").message()),
                HasSubstr("No such file"));
    EXPECT_EQ(folder->KeepFirstWeights(folder->FirstWeightsFile(source)), absl::OkStatus());
    EXPECT_EQ(ReadWholeFile(folder->FirstWeightsFile(source)).value(), trained);
    EXPECT_TRUE(std::filesystem::exists(notes));
  }
}

TEST_F(RunFolderTest, OnlyARunWithACheckpointIsResumed) {
  const auto folder = RunFolder::Create(checkpoints_, "earlier");
  EXPECT_TRUE(absl::IsInvalidArgument(ChooseUid("earlier", checkpoints_).status()));
  std::ofstream(checkpoints_ + "/earlier/0100.safetensors") << "weights";
  EXPECT_TRUE(folder->HasCheckpoint().value());
  EXPECT_FALSE(folder->resumes());
  EXPECT_TRUE(RunFolder::Create(checkpoints_, "earlier")->resumes());
  EXPECT_EQ(*ChooseUid("earlier", checkpoints_), "earlier");
  for (const std::string other : {"../earlier", "earlier/", ".", "..", "none", "earlier\xff"}) {
    const absl::Status status = ChooseUid(other, checkpoints_).status();
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << other;
    EXPECT_THAT(
        std::string(status.message()),
        ::testing::AllOf(HasSubstr("--resume must be"), ::testing::EndsWith("got " + other)));
  }
}

TEST_F(RunFolderTest, AnErrorOfTheVolumeIsNotTakenForAMissingFile) {
  std::filesystem::create_symlink("loop", checkpoints_ + "/loop");
  EXPECT_EQ(ChooseUid("loop", checkpoints_).status(),
            absl::UnavailableError("cannot list " + checkpoints_ +
                                   "/loop: Too many levels of symbolic links"));
  const RunFolder folder = *RunFolder::Create(checkpoints_, "earlier");
  EXPECT_EQ(folder.ReadHeadState().value(), std::nullopt);
  std::filesystem::create_directory(folder.head_state_file());
  EXPECT_EQ(ChooseUid("earlier", checkpoints_).status(),
            absl::UnavailableError("cannot read " + folder.head_state_file() + ": Is a directory"));
}

TEST_F(RunFolderTest, ARunWithAHeadStateIsResumedWithoutACheckpoint) {
  const RunFolder folder = *RunFolder::Create(checkpoints_, "earlier");
  const std::string text(10'000, 'x');
  std::ofstream(folder.head_state_file()) << text;
  EXPECT_EQ(folder.ReadHeadState().value(), text);
  EXPECT_EQ(ChooseUid("earlier", checkpoints_).value(), "earlier");
}

TEST_F(RunFolderTest, ARunThatIsResumedHasNotedItsAlgorithm) {
  const RunFolder folder = *RunFolder::Create(checkpoints_, "earlier");
  EXPECT_EQ(folder.RecordAlgorithm("AllReduce"), "");
  EXPECT_EQ(folder.RecordAlgorithm("ADPSGD"), "AllReduce");
  EXPECT_EQ(folder.RecordAlgorithm("ADPSGD"), "ADPSGD");
}

TEST_F(RunFolderTest, WithoutCheckpointsTheLogsAreTemporaryFiles) {
  setenv("TMPDIR", checkpoints_.c_str(), 1);
  EXPECT_EQ(RunFolder::Create("", "u")->logs(), checkpoints_ + "/grapevine/u/logs");
  setenv("TMPDIR", "/nonexistent", 1);
  const absl::Status status = RunFolder::Create("", "u").status();
  unsetenv("TMPDIR");
  EXPECT_TRUE(absl::IsInvalidArgument(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("TMPDIR must be"));
}

TEST_F(RunFolderTest, SaysThatTheFolderCannotBeMade) {
  const absl::Status status = RunFolder::Create("/proc/none", "u").status();
  EXPECT_TRUE(absl::IsInvalidArgument(status));
  EXPECT_THAT(std::string(status.message()), HasSubstr("/proc/none/u/logs"));
}

TEST_F(RunFolderTest, AFolderForProfilesIsMadeUnlessItIsThere) {
  for (int i = 0; i < 2; ++i) {
    const std::string path = checkpoints_ + "/a/profiles";
    const auto folder = MakeProfileFolder(path);
    ASSERT_TRUE(folder.ok()) << folder.status();
    EXPECT_EQ(*folder, std::filesystem::canonical(path));
  }
  EXPECT_EQ(*MakeProfileFolder("."), std::filesystem::current_path());
  std::ofstream(checkpoints_ + "/file") << "no folder";
  for (const std::string& path : {std::string("/proc/none"), checkpoints_ + "/file"}) {
    const absl::Status status = MakeProfileFolder(path).status();
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << path;
    EXPECT_THAT(std::string(status.message()),
                HasSubstr("--profile must be a writable folder, got " + path));
  }
}

TEST_F(RunFolderTest, AnUnknownNumberOfWorkersNeedsAGivenOrStoredWorldSize) {
  const RunFolder folder = *RunFolder::Create(checkpoints_, "uid");
  EXPECT_THAT(std::string(folder.RecordWorldSize(std::nullopt, std::nullopt).status().message()),
              HasSubstr("pass --set script.worldSize=N"));
  EXPECT_EQ(folder.RecordWorldSize(16, std::nullopt).value(), 16);
  EXPECT_EQ(folder.RecordWorldSize(std::nullopt, std::nullopt).value(), 16);
}

TEST_F(RunFolderTest, AResumedJobKeepsItsWorldSize) {
  const auto record = [&](std::optional<int> asked, int workers) {
    return RunFolder::Create(checkpoints_, "uid")->RecordWorldSize(asked, workers);
  };
  EXPECT_EQ(record(4, 2).value(), 4);
  EXPECT_EQ(record(std::nullopt, 3).value(), 3);
  std::ofstream(checkpoints_ + "/uid/10.safetensors") << "x";
  EXPECT_EQ(record(std::nullopt, 8).value(), 3);
  EXPECT_THAT(std::string(record(8, 8).status().message()),
              HasSubstr("spec.script.worldSize must be 3"));
  std::filesystem::remove(checkpoints_ + "/uid/world-size");  // as an earlier release has left it
  EXPECT_EQ(record(std::nullopt, 8).value(), 1);
}

}  // namespace
}  // namespace grapevine::files
