#include "cli/files/run_deletion.h"

#include <filesystem>
#include <set>

#include "api/checkpoint_file.h"
#include "cli/files/run_lock.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cli/files/fake_checkpoint.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

namespace fs = std::filesystem;
using ::testing::ElementsAre;

class RunDeletionTest : public ::testing::Test {
 protected:
  static constexpr char kUid[] = "00000001-0000-0000-0000-000000000000";
  static constexpr char kFrozen[] = "frozen/0123456789abcdef.safetensors";

  // As a run leaves its folder when it is killed.
  RunDeletionTest() {
    for (const char* name : {".lock",
                             ".cannot-rename",
                             "world-size",
                             "machines.json",
                             "machines.json.Ab3xYz.draft",
                             "web-ui.key",
                             ".request-stop.key",
                             ".Ab3xYz-token.key",
                             ".Ab3xYz-stop",
                             ".mark-0a1b2c3d",
                             "slurm-lab-7_2-0.json",
                             "output.log",
                             "output.log.1",
                             "logs/algorithm",
                             "logs/grapevine.log",
                             "logs/train-0-0.log",
                             "logs/train-n2.lab-10-1.log.1",
                             "logs/warm-up-1-0.log",
                             kFrozen,
                             "frozen/ffffffffffffffff.safetensors.0123456789abcdef.tmp",
                             "000000000000030.safetensors",
                             "000000000000040.safetensors.0123456789abcdef.tmp",
                             "from/best.safetensors",
                             "from/frozen/0123456789abcdef.safetensors",
                             "curves/first/events.out.tfevents.1799000000.123456",
                             "started/00000002-0000-0000-0000-000000000000.123"}) {
      Write(name);
    }
    const RunRecord record{.name = "first",
                           .settings = {{"metadata", {{"name", "train"}}}},
                           .earlier_starts = {{.settings = {{"metadata", {{"name", "warm-up"}}}}}}};
    Write("grapevine-run.json", ToJson(record).dump());
    Write("from/source", "/other/best.safetensors");
    Write(api::CheckpointName(20), FakeCheckpoint(kUid, 20, "0123456789abcdef"));
  }

  std::string Write(const std::string& name, const std::string& text = "") const {
    return temporary_.Write(fs::path(kUid) / name, text);
  }
  // The files and links in the temporary folder.
  std::set<std::string> Left() const {
    std::set<std::string> files;
    for (const auto& entry : fs::recursive_directory_iterator(temporary_.path())) {
      if (entry.is_symlink() || !entry.is_directory()) files.insert(entry.path());
    }
    return files;
  }
  absl::StatusOr<KeptFiles> Delete() const { return DeleteRun(ReadRun(folder_)); }

  const TemporaryFolder temporary_;
  const RunFolder folder_{temporary_.path() + "/" + kUid};
};

TEST_F(RunDeletionTest, AFolderWithOnlyTheRunsFilesGoes) {
  EXPECT_THAT(Delete().value().foreign, ElementsAre());
  EXPECT_TRUE(fs::is_empty(temporary_.path()));
}

TEST_F(RunDeletionTest, FilesWithSimilarNamesStay) {
  std::set<std::string> files;
  for (const char* name :
       {"notes.md", "notes.tmp", "20.safetensors", "000000000000020.best.safetensors",
        "000000000000020.safetensors.1.tmp", "grapevine-run.json.backup", "output.log.old",
        "slurm-7.out", "logs/notes-2027-01.log", "logs/eval-1-2.log", "logs/train-0-0.log.bak",
        "from/notes.md", "from/000000000000020.safetensors", "frozen/base.safetensors",
        "curves/first/plot.png"}) {
    files.insert(Write(name));
  }
  files.insert(Write(api::CheckpointName(1), FakeCheckpoint(kUid, 20)));
  files.insert(Write(api::CheckpointName(2), FakeCheckpoint("another job", 2)));
  EXPECT_THAT(Delete().value().foreign, testing::UnorderedElementsAreArray(files));
  EXPECT_EQ(Left(), files);
}

TEST_F(RunDeletionTest, OtherFoldersAndLinksStayWithAllThatIsInThem) {
  const std::string link = folder_.logs();
  fs::remove_all(link);
  fs::create_symlink("../shared", link);
  const std::set<std::string> files = {link, temporary_.Write("shared/train-0-0.log", ""),
                                       Write("keep/000000000000020.safetensors"),
                                       Write("curves/copy/events.out.tfevents.1799000000.123456")};
  EXPECT_THAT(Delete().value().foreign,
              ElementsAre(folder_.path() + "/curves/copy", folder_.path() + "/keep", link));
  EXPECT_EQ(Left(), files);
}

TEST_F(RunDeletionTest, WithoutARecordNoLogIsKnownToBeAWorkers) {
  fs::remove(folder_.record_file());
  const std::string log = Write("logs/eval-1-2.log");
  EXPECT_THAT(Delete().value().foreign, testing::Contains(log));
  EXPECT_TRUE(fs::exists(log));
}

TEST_F(RunDeletionTest, AKeptCopyKeepsItsFrozenTensors) {
  const std::string copy = Write("best.bak", FakeCheckpoint(kUid, 20, "0123456789abcdef"));
  const std::string frozen = Write(kFrozen);
  Write("frozen/ffffffffffffffff.safetensors");
  EXPECT_THAT(Delete().value().needed, ElementsAre(frozen));
  EXPECT_THAT(Left(), ElementsAre(copy, frozen));
  EXPECT_FALSE(ReadRun(folder_).is_own_folder);
}

TEST_F(RunDeletionTest, AFolderThatIsALinkGoesWithItsTarget) {
  fs::rename(folder_.path(), temporary_.path() + "/moved");
  fs::create_symlink("moved", folder_.path());
  ASSERT_TRUE(Delete().ok());
  EXPECT_TRUE(fs::is_empty(temporary_.path()));
}

TEST_F(RunDeletionTest, ALockedRunLosesNothing) {
  const auto lock = RunLock::Acquire(folder_);
  const std::set<std::string> before = Left();
  EXPECT_TRUE(absl::IsInvalidArgument(Delete().status()));
  EXPECT_EQ(Left(), before);
}

}  // namespace
}  // namespace grapevine::files
