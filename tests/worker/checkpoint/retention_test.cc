#include "worker/checkpoint/retention.h"

#include <gtest/gtest.h>

#include <chrono>
#include <set>

#include "api/checkpoint_file.h"
#include "tests/worker/checkpoint/checkpoint_fixture.h"

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;

class RetentionTest : public CheckpointTest {
 protected:
  std::string WriteAt(int64_t samples) {
    std::string file = api::CheckpointFile(folder_.string(), "uid-1", samples);
    EXPECT_TRUE(Write(file, SomeManifest(samples), layout_, store_).ok());
    return file;
  }
  std::set<std::string> Files() const {
    std::set<std::string> files;
    for (const auto& entry : fs::directory_iterator(folder_ / "uid-1")) {
      files.insert(entry.path().filename().string());
    }
    return files;
  }
};

TEST_F(RetentionTest, FindsTheOneWithTheMostSamples) {
  EXPECT_TRUE(absl::IsNotFound(FindNewest(folder_.string(), "uid-1").status()));
  WriteAt(20);
  const std::string newest = WriteAt(100);
  WriteAt(30);
  const auto found = FindNewest(folder_.string(), "uid-1");
  ASSERT_TRUE(found.ok());
  EXPECT_EQ(found->file, newest);
  EXPECT_EQ(found->manifest, SomeManifest(100));
}

TEST_F(RetentionTest, PassesOverWhatIsBrokenPartialOrForeign) {
  const std::string whole = WriteAt(10);
  fs::resize_file(WriteAt(20), 100);
  WriteBytes(api::CheckpointFile(folder_.string(), "uid-1", 30), "");
  WriteBytes(api::CheckpointFile(folder_.string(), "uid-1", 40) + ".123.tmp", ReadFile(whole));
  Manifest foreign = SomeManifest(50);
  foreign.job_uid = "uid-2";
  ASSERT_TRUE(
      Write(api::CheckpointFile(folder_.string(), "uid-1", 50), foreign, layout_, store_).ok());
  fs::create_directories(api::CheckpointFile(folder_.string(), "uid-1", 60));
  const auto found = FindNewest(folder_.string(), "uid-1");
  ASSERT_TRUE(found.ok());
  EXPECT_EQ(found->file, whole);
}

TEST_F(RetentionTest, PassesOverWhatIsKnownToBeUnreadable) {
  const std::string older = WriteAt(10);
  const std::string newest = WriteAt(20);
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1", {newest})->file, older);
  EXPECT_TRUE(absl::IsDataLoss(FindNewest(folder_.string(), "uid-1", {newest, older}).status()));
}

TEST_F(RetentionTest, AJobSeesOnlyItsOwn) {
  WriteAt(10);
  EXPECT_TRUE(absl::IsNotFound(FindNewest(folder_.string(), "uid-2").status()));
}

TEST_F(RetentionTest, KeepsTheNewest) {
  for (int64_t samples : {10, 20, 30}) WriteAt(samples);
  const std::string written = WriteAt(40);
  Retain(folder_.string(), "uid-1", 3, written);
  EXPECT_EQ(Files().size(), 3u);
  Retain(folder_.string(), "uid-1", 3, written);
  EXPECT_EQ(Files().size(), 3u);
  Retain(folder_.string(), "uid-1", 0, written);  // the last one always stays
  EXPECT_EQ(Files(), (std::set<std::string>{"000000000000040.safetensors"}));
}

TEST_F(RetentionTest, KeepsTheOneJustWrittenAndNeverDeletesANewerOne) {
  const std::string written = WriteAt(10);
  for (int64_t samples : {5, 20, 30}) WriteAt(samples);
  Retain(folder_.string(), "uid-1", 1, written);
  EXPECT_EQ(Files(),
            (std::set<std::string>{"000000000000010.safetensors", "000000000000020.safetensors",
                                   "000000000000030.safetensors"}));
}

TEST_F(RetentionTest, BrokenFilesDoNotPushOutWholeOnes) {
  WriteAt(10);
  std::string broken;
  for (int64_t samples : {20, 30, 40}) fs::resize_file(broken = WriteAt(samples), 50);
  Retain(folder_.string(), "uid-1", 2, broken);
  EXPECT_TRUE(Files().contains("000000000000010.safetensors"));
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1")->manifest.samples, 10);
}

// As on a full disk, where nothing newer could be written.
TEST_F(RetentionTest, FilesThatCannotBeLoadedDoNotPushOutTheOneThatCan) {
  const std::string loadable = WriteAt(20);
  const std::string older = WriteAt(10);
  const std::string newest = WriteAt(30);
  Retain(folder_.string(), "uid-1", 1, /*written=*/"", {newest});
  EXPECT_TRUE(fs::exists(loadable));
  EXPECT_TRUE(fs::exists(newest));
  EXPECT_FALSE(fs::exists(older));
}

TEST_F(RetentionTest, ClearsAwayWhatDeadWritersLeft) {
  const std::string whole = WriteAt(10);
  const std::string fresh = TemporaryName(whole);
  const std::string old = TemporaryName(whole);
  WriteBytes(fresh, "x");
  WriteBytes(old, "x");
  fs::last_write_time(old, fs::file_time_type::clock::now() - std::chrono::hours(1));
  Retain(folder_.string(), "uid-1", 3, whole);
  EXPECT_TRUE(fs::exists(fresh));
  EXPECT_FALSE(fs::exists(old));
}

TEST_F(RetentionTest, AUsersFilesAreNeitherDeletedNorCounted) {
  const std::string old = WriteAt(10);
  std::set<std::string> kept = {"best.safetensors",
                                "10.safetensors",
                                "000000000000010.best.safetensors",
                                "000000000000010.safetensors.best.safetensors",
                                "000000000000001.safetensors",
                                "999999999999999.safetensors",
                                "000000000000010.safetensors.tmp",
                                "model.safetensors.0123456789abcdef.tmp",
                                "notes.tmp"};
  for (const std::string& name : kept) {
    fs::copy(old, Path("uid-1/" + name));
    fs::last_write_time(Path("uid-1/" + name),
                        fs::file_time_type::clock::now() - std::chrono::hours(1));
  }
  fs::copy(old, old + ".0123456789abcdef.safetensors");  // the job's own copy
  fs::copy(WriteAt(20), Path("uid-1/later.safetensors"));
  Retain(folder_.string(), "uid-1", 2, WriteAt(30));
  kept.insert({"later.safetensors", api::CheckpointName(20), api::CheckpointName(30)});
  EXPECT_EQ(Files(), kept);
}

TEST_F(RetentionTest, ACopyIsTakenOnlyIfItHasMoreSamplesThanTheJobsOwnFiles) {
  WriteAt(10);
  const std::string own = WriteAt(20);
  const std::string best = Path("uid-1/best.safetensors");
  fs::copy(own, best);
  fs::copy(own, Path("uid-1/999999999999999.safetensors"));
  WriteBytes(Path("uid-1/model.safetensors"), "no checkpoint");
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1")->file, own);
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1")->skipped, "");
  fs::remove(own);
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1")->file, best);
}

TEST_F(RetentionTest, ACompleteTemporaryFileIsKeptUntilThereIsACheckpoint) {
  const std::string whole = WriteAt(10);
  const std::string complete = TemporaryName(whole);
  const std::string partial = TemporaryName(whole);
  fs::rename(whole, complete);
  WriteBytes(partial, "x");
  for (const std::string& file : {complete, partial}) {
    fs::last_write_time(file, fs::file_time_type::clock::now() - std::chrono::hours(1));
  }
  Retain(folder_.string(), "uid-1", 1, /*written=*/"");
  EXPECT_EQ(Files(), (std::set<std::string>{fs::path(complete).filename()}));
  Retain(folder_.string(), "uid-1", 1, WriteAt(20));
  EXPECT_FALSE(fs::exists(complete));
}

TEST_F(RetentionTest, ADamagedFileShowsThatThereWasACheckpointUnlessItWasWrittenInPlace) {
  EXPECT_TRUE(CheckNoneExists(folder_.string(), "uid-1").ok());
  const std::string file = WriteAt(10);
  EXPECT_TRUE(absl::IsAlreadyExists(CheckNoneExists(folder_.string(), "uid-1")));
  fs::resize_file(file, 50);
  EXPECT_TRUE(absl::IsDataLoss(CheckNoneExists(folder_.string(), "uid-1")));
  WriteBytes(Path("uid-1/.cannot-rename"), "");
  EXPECT_TRUE(CheckNoneExists(folder_.string(), "uid-1").ok());
}

TEST_F(RetentionTest, ACompleteFileThatIsSkippedCountsAlsoIfItWasWrittenInPlace) {
  const std::string file = WriteAt(10);
  WriteBytes(Path("uid-1/.cannot-rename"), "");
  EXPECT_TRUE(absl::IsDataLoss(FindNewest(folder_.string(), "uid-1", {file}).status()));
  fs::rename(Path("uid-1"), Path("uid-2"));
  EXPECT_TRUE(absl::IsDataLoss(CheckNoneExists(folder_.string(), "uid-2")));
}

TEST_F(RetentionTest, ALinkToADeletedCheckpointIsSkipped) {
  const std::string file = WriteAt(10);
  fs::create_symlink("deleted", Path("uid-1/best.safetensors"));
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1").value().file, file);
}

TEST_F(RetentionTest, AFolderThatIsNotThereIsEmpty) {
  Retain(Path("nowhere"), "uid-1", 1, Path("nowhere/uid-1/1.safetensors"));
  EXPECT_TRUE(absl::IsNotFound(FindNewest(Path("nowhere"), "uid-1").status()));
}

}  // namespace
}  // namespace grapevine::checkpoint
