// Saving, retention and resuming on a volume whose calls fail.

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <map>
#include <random>

#include "api/checkpoint_file.h"
#include "base/volume_read.h"
#include "tests/worker/checkpoint/checkpoint_fixture.h"
#include "tests/worker/checkpoint/failing_volume.h"
#include "worker/checkpoint/frozen_files.h"
#include "worker/checkpoint/retention.h"

// In the place of the C library's, so that retries do not wait.
extern "C" int nanosleep(const timespec* /*pause*/, timespec* /*left*/) { return 0; }

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;
using ::testing::ContainsRegex;
using ::testing::HasSubstr;

constexpr char kUid[] = "uid-1";

std::string ScriptState(const std::string& name, const std::string& values) {
  const auto size = static_cast<int64_t>(values.size());
  return EncodeFileHeader({.tensors = {{name, {size}, 0, values.size(), "U8"}}}) + values;
}

// Makes the calls of a worker. The tensors of a checkpoint depend on its samples.
class VolumeFaultsTest : public CheckpointTest {
 protected:
  ~VolumeFaultsTest() override { Inject(nullptr); }

  void Inject(VolumeFaults faults) const { SetVolumeFaults(folder_, std::move(faults)); }
  // The first `times` of these calls fail, for paths that have `part`.
  void Fail(const std::string& name, const std::string& part, int times,
            VolumeFault fault = {EIO}) const {
    Inject([=](std::string_view call, const std::string& path) mutable {
      return call == name && path.contains(part) && times-- > 0 ? fault : VolumeFault();
    });
  }
  std::string At(int64_t samples) const { return api::CheckpointFile(folder_, kUid, samples); }
  static std::string FrozenName(int64_t samples) { return fmt::format("{:016x}", samples / 3); }

  absl::Status WriteAt(int64_t samples) {
    Manifest manifest = SomeManifest(samples);
    Fill(store_, static_cast<float>(samples));
    if (format_ == 1) return Write(At(samples), manifest, layout_, store_);
    const std::string state = ScriptState("head", fmt::format("<{}>", samples));
    const auto write = [&] {
      return WriteScript(At(samples), manifest, std::as_bytes(std::span(state)));
    };
    if (format_ == 2) return write();
    manifest.frozen = FrozenName(samples);
    const bool stored = std::ranges::count(frozen_.Stored(At(samples)), manifest.frozen) > 0;
    const std::string tensors = stored ? "" : ScriptState("base", manifest.frozen);
    return frozen_.Refer(At(samples), manifest.frozen, std::as_bytes(std::span(tensors)), write);
  }

  absl::Status Save(int64_t samples, int32_t keep = 1) {
    absl::Status status = WriteAt(samples);
    if (status.ok() || absl::IsResourceExhausted(status)) {
      Retain(folder_, kUid, keep, status.ok() ? At(samples) : "", {}, [](const std::string& file) {
        TensorReader reader(file);
        return reader.contents().ok() ? reader.ReadAll({}) : reader.contents().status();
      });
    }
    return status;
  }

  // The samples of the checkpoint that it has loaded; 0 for a start from the seed.
  absl::StatusOr<int64_t> Resume() {
    const auto found = FindNewest(folder_, kUid);
    absl::Status status = found.ok() ? CheckJob(found->file, kUid) : CheckNoneExists(folder_, kUid);
    if (status.ok() && found.ok()) status = LoadAndCompare(*found);
    if (!status.ok()) return status;
    return found.ok() ? found->manifest.samples : 0;
  }

  absl::Status LoadAndCompare(const Found& found) {
    const int64_t samples = found.manifest.samples;
    if (format_ == 1) {
      store::HostStore loaded(layout_.size, kChunk);
      absl::Status status = Load(found.file, layout_, loaded).status();
      Fill(store_, static_cast<float>(samples));
      EXPECT_TRUE(!status.ok() || Weights(loaded) == Weights(store_));
      return status;
    }
    std::string loaded;
    absl::Status status = LoadScript(found.file, [&](size_t bytes) {
      loaded.assign(bytes, '-');
      return std::as_writable_bytes(std::span(loaded));
    });
    if (!status.ok()) return status;
    EXPECT_THAT(loaded, HasSubstr(fmt::format("<{}>", samples)));
    loaded.resize(loaded.size() - 8);  // the place of the checksums
    EXPECT_TRUE(format_ == 2 || loaded.ends_with(FrozenName(samples)));
    return status;
  }

  int format_ = 1;
  FrozenFiles frozen_;
};

// Lets some calls fail once, and some more often than they are retried.
class RandomFaults {
 public:
  // `rename`: what every rename does, if it is a fault.
  RandomFaults(uint32_t seed, VolumeFault rename, std::map<std::string, int>& counts)
      : random_(seed), rename_(rename), counts_(counts) {}

  VolumeFault operator()(std::string_view name, const std::string& path) {
    const std::string call(name);
    if (call == "rename" && (rename_.error != 0 || rename_.loses_data)) {
      // Where renames lose data, a worker never renames onto a checkpoint unless its mark is lost.
      if (!rename_.loses_data || access(path.c_str(), F_OK) != 0) return Counted(call, rename_);
      return Counted(call, {EIO});
    }
    if (left_[call] == 0 && random_() % (call == "rename" || call == "mkdir" ? 8 : 40) == 0) {
      left_[call] = random_() % 3 == 0 ? 12 : 1;
      faults_[call] = Draw(call);
    }
    if (left_[call] == 0) return {};
    --left_[call];
    return Counted(call, faults_[call]);
  }

 private:
  VolumeFault Draw(const std::string& call) {
    if ((call == "read" || call == "write") && random_() % 3 == 0) return {.loses_data = true};
    constexpr int kErrors[] = {EIO, EIO, ESTALE, ENOTCONN, ETIMEDOUT, EACCES, ENOSPC, EINTR};
    return {.error = kErrors[random_() % std::size(kErrors)], .loses_data = random_() % 2 == 0};
  }
  VolumeFault Counted(const std::string& call, VolumeFault fault) {
    ++counts_[fault.error == 0 ? "lossy " + call : call];
    return fault;
  }

  std::mt19937 random_;
  VolumeFault rename_;
  std::map<std::string, int>& counts_;
  std::map<std::string, int> left_;  // by call, like the next one
  std::map<std::string, VolumeFault> faults_;
};

class RandomFaultsTest : public VolumeFaultsTest, public testing::WithParamInterface<int> {
 protected:
  // One job, which is resumed after each attempt to save.
  void RunJob(uint32_t seed) {
    constexpr VolumeFault kRenames[] = {{}, {}, {ENOSYS}, {.loses_data = true}};
    RandomFaults faults(seed, kRenames[seed % 4], counts_);
    std::mt19937 random(seed);
    int64_t saved = 0;
    int64_t samples = 1;
    for (int round = 0; round < 8; ++round, samples += random() % 4 == 0 ? 0 : 1) {
      Inject(std::ref(faults));
      const absl::Status status = Save(samples, /*keep=*/seed / 4 % 2 == 0 ? 1 : 2);
      const absl::StatusOr<int64_t> resumed = Resume();
      Inject(nullptr);
      if (status.ok()) saved = samples;
      ++outcomes_[status.ok() ? "saved" : "not saved"];
      ++outcomes_[resumed.ok() ? "resumed" : "not resumed"];
      ExpectCause(status);
      ExpectCause(resumed.status());
      const absl::StatusOr<int64_t> newest = Resume();
      if (saved == 0 && !newest.ok()) continue;  // a failed attempt has left an empty file
      ASSERT_TRUE(newest.ok()) << newest.status();
      ASSERT_GE(*newest, saved) << "a checkpoint is lost";
      ASSERT_EQ(resumed.value_or(*newest), *newest);
      ASSERT_FALSE(absl::IsDataLoss(resumed.status()) || absl::IsInvalidArgument(resumed.status()))
          << "taken for damage: " << resumed.status();
    }
  }

  static void ExpectCause(const absl::Status& status) {
    if (status.ok()) return;
    EXPECT_THAT(
        std::string(status.message()),
        ContainsRegex("Input/output|Stale|not connected|timed out|denied|No space|"
                      "Interrupted|end of file|too short|must be|than the file|written after"));
  }

  std::map<std::string, int> counts_;
  std::map<std::string, int> outcomes_;
};

TEST_P(RandomFaultsTest, AJobResumesFromItsNewestCheckpointOrFailsWithTheCause) {
  format_ = GetParam();
  for (uint32_t seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(fmt::format("seed {}", seed));
    fs::remove_all(folder_ / kUid);
    frozen_ = FrozenFiles();
    RunJob(seed);
  }
  int faults = 0;
  for (const char* call :
       {"open", "list", "readdir", "stat", "read", "write", "fsync", "close", "rename", "unlink",
        "mkdir", "lossy read", "lossy write", "lossy rename"}) {
    EXPECT_GE(counts_[call], 10) << call;
    faults += counts_[call];
  }
  EXPECT_GE(faults, 1000);
  RecordProperty("faults", faults);
  for (const char* outcome : {"saved", "not saved", "resumed", "not resumed"}) {
    EXPECT_GE(outcomes_[outcome], 50) << outcome;
  }
}

INSTANTIATE_TEST_SUITE_P(Formats, RandomFaultsTest, testing::Values(1, 2, 3));

constexpr int kAlways = 1000;

TEST_F(VolumeFaultsTest, AReadErrorThatPassesIsRetried) {
  format_ = 3;
  ASSERT_EQ(Save(1), absl::OkStatus());
  for (const char* call : {"list", "readdir", "open", "stat", "read"}) {
    Fail(call, "", 3);
    EXPECT_EQ(Resume().value_or(-1), 1) << call;
  }
  Fail("read", "/frozen/", 3);
  EXPECT_EQ(Resume().value_or(-1), 1);
}

TEST_F(VolumeFaultsTest, AFileThatCannotBeReadMattersOnlyIfItMayBeTheNewest) {
  for (const int64_t samples : {1, 2}) ASSERT_EQ(WriteAt(samples), absl::OkStatus());
  Fail("open", At(1), kAlways);
  EXPECT_EQ(Resume().value_or(-1), 2);
  Fail("open", At(2), kAlways);
  EXPECT_EQ(Resume().status(), absl::UnavailableError(At(2) + ": opening: Input/output error"));
}

TEST_F(VolumeFaultsTest, AFileWithAnotherNameNeitherHidesNorBlocksTheNewest) {
  const std::string best = folder_ / kUid / "best.safetensors";
  for (const int64_t samples : {1, 2}) ASSERT_EQ(WriteAt(samples), absl::OkStatus());
  fs::rename(At(1), best);
  Fail("open", At(2), kAlways);
  EXPECT_TRUE(absl::IsUnavailable(Resume().status()));
  Fail("open", best, kAlways, {EACCES});
  EXPECT_EQ(Resume().value_or(-1), 2);
  fs::remove(At(2));
  EXPECT_TRUE(absl::IsUnavailable(Resume().status()));
}

TEST_F(VolumeFaultsTest, RetentionDeletesNothingUnlessItCanReadTheNewOne) {
  for (const int64_t samples : {2, 3, 1}) ASSERT_EQ(WriteAt(samples), absl::OkStatus());
  Fail("read", At(1), kAlways);
  Retain(folder_, kUid, 1, At(1));
  for (const int64_t samples : {1, 2, 3}) EXPECT_TRUE(fs::exists(At(samples))) << samples;
}

TEST_F(VolumeFaultsTest, AfterARenameThatFailsOrLosesTheDataCheckpointsAreWrittenInPlace) {
  for (const VolumeFault fault : {VolumeFault{EIO}, VolumeFault{.loses_data = true}}) {
    fs::remove_all(folder_ / kUid);
    Fail("rename", "", kAlways, fault);
    EXPECT_EQ(Save(1), absl::OkStatus());
    EXPECT_EQ(Resume().value_or(-1), 1);
    EXPECT_TRUE(fs::exists(folder_ / kUid / ".cannot-rename"));
    EXPECT_EQ(std::distance(fs::directory_iterator(folder_ / kUid), {}), 2);
  }
}

TEST_F(VolumeFaultsTest, ARenameThatFailsOnceIsRepeated) {
  Fail("rename", "", 1);
  EXPECT_EQ(Save(1), absl::OkStatus());
  EXPECT_FALSE(fs::exists(folder_ / kUid / ".cannot-rename"));
}

TEST_F(VolumeFaultsTest, ANewFileMayAppearLate) {
  int misses = 2;
  Inject([&](std::string_view call, const std::string& path) {
    return call == "open" && path == At(1) && misses-- > 0 ? VolumeFault{ENOENT} : VolumeFault();
  });
  EXPECT_EQ(WriteAt(1), absl::OkStatus());
  Inject(nullptr);
  EXPECT_LT(misses, 0);
  EXPECT_FALSE(fs::exists(folder_ / kUid / ".cannot-rename"));
}

TEST_F(VolumeFaultsTest, AWriteErrorThatIsReportedAtCloseCounts) {
  Fail("close", ".tmp", 1, {EDQUOT});
  EXPECT_EQ(Save(1), absl::ResourceExhaustedError("closing: Disk quota exceeded"));
}

// `examines`: whether stat works for files.
VolumeFaults WriteOnly(int error, bool examines, VolumeFault rename) {
  return [=](std::string_view call, const std::string& path) {
    if (call == "rename") return rename;
    const bool is_file = path.ends_with(".safetensors") || path.ends_with(".cannot-rename");
    const bool denied =
        call == "open" || call == "list" || (call == "stat" && is_file && !examines);
    return VolumeFault{.error = denied ? error : 0, .spares_writers = true};
  };
}

TEST_F(VolumeFaultsTest, AFolderThatMayOnlyBeWrittenGetsCheckpointsAndKeepsAll) {
  for (format_ = 1; format_ <= 3; ++format_) {
    for (const VolumeFaults& faults :
         {WriteOnly(EACCES, true, {}), WriteOnly(EPERM, false, {}),
          WriteOnly(EACCES, false, {ENOSYS}), WriteOnly(EACCES, true, {.loses_data = true})}) {
      fs::remove_all(folder_ / kUid);
      Inject(faults);
      for (const int64_t samples : {1, 2}) EXPECT_EQ(Save(samples), absl::OkStatus()) << format_;
      Inject(nullptr);
      EXPECT_EQ(Resume().value_or(-1), 2) << format_;
      fs::remove(At(2));
      EXPECT_EQ(Resume().value_or(-1), 1) << format_;
    }
  }
}

TEST_F(VolumeFaultsTest, AnyOtherErrorOfReadingBackCounts) {
  Fail("open", At(1), kAlways, {.error = EIO, .spares_writers = true});
  EXPECT_EQ(Save(1), absl::UnavailableError("reading it back: opening: Input/output error"));
}

TEST_F(VolumeFaultsTest, OnlyADeniedListingLetsANewJobStart) {
  ASSERT_EQ(Save(1), absl::OkStatus());
  Fail("list", "", kAlways, {EACCES});
  EXPECT_TRUE(IsReadDenied(CheckNoneExists(folder_, kUid)));
  Fail("list", "", kAlways, {EIO});
  EXPECT_FALSE(IsReadDenied(CheckNoneExists(folder_, kUid)));
  Fail("open", At(1), kAlways, {EACCES});
  EXPECT_FALSE(IsReadDenied(CheckNoneExists(folder_, kUid)));
}

}  // namespace
}  // namespace grapevine::checkpoint
