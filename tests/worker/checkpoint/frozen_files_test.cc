#include "worker/checkpoint/frozen_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/checkpoint_file.h"
#include "tests/worker/checkpoint/checkpoint_fixture.h"
#include "worker/checkpoint/retention.h"

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

constexpr char kFirst[] = "0123456789abcdef";
constexpr char kSecond[] = "fedcba9876543210";

// A safetensors file with one tensor of bytes.
std::string StateOf(const std::string& name, const std::string& values) {
  const auto size = static_cast<int64_t>(values.size());
  return EncodeFileHeader({.tensors = {{name, {size}, 0, values.size(), "U8"}}}) + values;
}

class FrozenFilesTest : public CheckpointTest {
 protected:
  std::string At(int64_t samples) const {
    return api::CheckpointFile(folder_.string(), "uid-1", samples);
  }
  std::string Frozen(const std::string& name) const { return FrozenPath(Path("uid-1"), name); }
  std::set<std::string> Names() const { return FrozenNamesIn(Path("uid-1")); }
  void Keep(int32_t keep) const { Retain(folder_.string(), "uid-1", keep, ""); }

  // `frozen`: empty if they are stored. `meanwhile` happens just before the checkpoint is written.
  absl::Status Save(
      int64_t samples, const std::string& name, const std::string& frozen,
      const std::function<void()>& meanwhile = [] {}) {
    const std::string state = StateOf("head", "abc");
    const std::string tensors = frozen.empty() ? "" : StateOf("base", frozen);
    Manifest manifest = SomeManifest(samples);
    manifest.frozen = name;
    return files_.Refer(At(samples), name, std::as_bytes(std::span(tensors)), [&] {
      meanwhile();
      return WriteScript(At(samples), manifest, std::as_bytes(std::span(state)));
    });
  }
  absl::Status LoadAt(int64_t samples) {
    return LoadScript(At(samples), [this](size_t bytes) {
      loaded_.assign(bytes, '-');
      return std::as_writable_bytes(std::span(loaded_));
    });
  }
  void Damage(const std::string& name) const {
    std::string bytes = ReadFile(Frozen(name));
    bytes[bytes.rfind("frozen")] ^= 1;
    WriteBytes(Frozen(name), bytes);
  }

  FrozenFiles files_;
  std::string loaded_;
};

TEST_F(FrozenFilesTest, ACheckpointIsLoadedWithTheTensorsThatItRefersTo) {
  ASSERT_TRUE(Save(1, kFirst, "frozen").ok());
  EXPECT_THAT(files_.Stored(At(2)), ElementsAre(kFirst));
  ASSERT_TRUE(Save(2, kFirst, "").ok());
  ASSERT_TRUE(LoadAt(2).ok());
  EXPECT_THAT(loaded_, HasSubstr(R"("base":{"data_offsets":[16,22],"dtype":"U8","shape":[6]})"));
  EXPECT_TRUE(loaded_.ends_with("abc-------------frozen--------")) << loaded_;
}

TEST_F(FrozenFilesTest, TheOneChecksumBesideFormat3IsVerified) {
  ASSERT_TRUE(Save(1, kFirst, "frozen").ok());
  const FileHeader header{.tensors = {{"base", {9}, 0, 9, "U8"}},
                          .metadata = {{"crc32c", "e3069283"}}};
  WriteBytes(Frozen(kFirst), EncodeFileHeader(header) + "123456789");
  EXPECT_TRUE(LoadAt(1).ok());
  WriteBytes(Frozen(kFirst), EncodeFileHeader(header) + "123456780");
  EXPECT_TRUE(absl::IsDataLoss(LoadAt(1)));
}

TEST_F(FrozenFilesTest, TheErrorNamesAFileThatIsDamagedIncompleteOrMissing) {
  ASSERT_TRUE(Save(1, kFirst, "frozen").ok());
  const auto says = [&](const char* cause) {
    return AllOf(HasSubstr(At(1)), HasSubstr(Frozen(kFirst)), HasSubstr(cause));
  };
  Damage(kFirst);
  EXPECT_THAT(std::string(LoadAt(1).message()), says("\"base\" does not match its checksum"));
  fs::resize_file(Frozen(kFirst), fs::file_size(Frozen(kFirst)) - 1);
  EXPECT_THAT(std::string(LoadAt(1).message()), says("data_offsets must be within"));
  fs::remove(Frozen(kFirst));
  EXPECT_THAT(std::string(LoadAt(1).message()), says("No such file"));
  EXPECT_TRUE(FindNewest(folder_.string(), "uid-1").ok())
      << "or the job would begin again in silence";
}

TEST_F(FrozenFilesTest, ANewWriterReplacesADamagedFile) {
  ASSERT_TRUE(Save(1, kFirst, "frozen").ok());
  EXPECT_THAT(FrozenFiles().Stored(At(2)), ElementsAre(kFirst));
  Damage(kFirst);
  EXPECT_THAT(FrozenFiles().Stored(At(2)), IsEmpty());
  ASSERT_TRUE(Save(2, kFirst, "frozen").ok());
  EXPECT_TRUE(LoadAt(1).ok());
}

TEST_F(FrozenFilesTest, NoCheckpointIsReportedAsWrittenWithoutItsFile) {
  EXPECT_TRUE(absl::IsUnavailable(Save(1, kFirst, "")));
  EXPECT_FALSE(fs::exists(At(1)));
  EXPECT_TRUE(absl::IsUnavailable(Save(1, kFirst, "frozen", [&] { fs::remove(Frozen(kFirst)); })));
}

TEST_F(FrozenFilesTest, ANameCannotBeAPath) {
  EXPECT_TRUE(absl::IsInvalidArgument(Save(1, "../../0123456789", "frozen")));
  ASSERT_TRUE(Save(1, kFirst, "frozen").ok());
  std::string bytes = ReadFile(At(1));
  WriteBytes(At(1), bytes.replace(bytes.find(kFirst), 3, "../"));
  EXPECT_TRUE(absl::IsInvalidArgument(LoadAt(1)));
}

TEST_F(FrozenFilesTest, AFileIsKeptAsLongAsAKeptCheckpointRefersToIt) {
  ASSERT_TRUE(Save(1, kFirst, "first").ok());
  ASSERT_TRUE(Save(2, kSecond, "second").ok());
  Keep(2);
  EXPECT_THAT(Names(), ElementsAre(kFirst, kSecond));
  Keep(1);
  EXPECT_THAT(Names(), ElementsAre(kSecond));
}

TEST_F(FrozenFilesTest, AFileIsKeptForAUsersCopyWithAnyName) {
  ASSERT_TRUE(Save(1, kFirst, "first").ok());
  ASSERT_TRUE(Save(2, kSecond, "second").ok());
  fs::rename(At(1), Path("uid-1/best.safetensors"));
  WriteBytes(Path("uid-1/notes.md"), "no checkpoint");
  Keep(1);
  fs::rename(Path("uid-1/best.safetensors"), Path("uid-1/best.bak"));
  Keep(1);
  EXPECT_THAT(Names(), ElementsAre(kFirst, kSecond));
  fs::remove(Path("uid-1/best.bak"));
  Keep(1);
  EXPECT_THAT(Names(), ElementsAre(kSecond));
}

TEST_F(FrozenFilesTest, AFileIsKeptWhileAnotherWorkerIsAboutToReferToIt) {
  ASSERT_TRUE(Save(1, kFirst, "first", [&] { Keep(1); }).ok());
  ASSERT_TRUE(Save(2, kSecond, "second").ok());
  ASSERT_TRUE(Save(3, kFirst, "", [&] { Keep(1); }).ok());
  EXPECT_TRUE(LoadAt(3).ok());
}

TEST_F(FrozenFilesTest, AFileIsKeptWhileACheckpointCannotBeRead) {
  ASSERT_TRUE(Save(1, kFirst, "first").ok());
  fs::resize_file(At(1), 20);
  Keep(1);
  EXPECT_THAT(Names(), ElementsAre(kFirst));
}

TEST_F(FrozenFilesTest, TheReservationOfADeadWriterExpires) {
  ASSERT_TRUE(Save(1, kFirst, "first").ok());
  fs::remove(At(1));
  const std::string reservation = TemporaryName(Frozen(kFirst));
  ASSERT_TRUE(CreateEmpty(reservation).ok());
  fs::last_write_time(reservation, fs::file_time_type::clock::now() - std::chrono::hours(1));
  Keep(1);
  EXPECT_TRUE(fs::is_empty(folder_ / "uid-1" / api::kFrozenFolder));
}

}  // namespace
}  // namespace grapevine::checkpoint
