// What volumes do to checkpoints, on a file system of the kernel's that is really full or
// read-only: a small one in a namespace of a child process, for which nobody need be root.

#include <fcntl.h>
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <functional>

#include "api/checkpoint_file.h"
#include "tests/worker/checkpoint/checkpoint_fixture.h"
#include "worker/checkpoint/retention.h"

namespace {

int folder_error = 0;  // of flushing one; 0 where that works
int rename_error = 0;
std::atomic<int> renames = 0;

}  // namespace

// In the place of the C library's.
extern "C" int fsync(int file) {
  struct stat status = {};
  if (folder_error == 0 || fstat(file, &status) != 0 || !S_ISDIR(status.st_mode)) {
    return static_cast<int>(syscall(SYS_fsync, file));
  }
  errno = folder_error;
  return -1;
}

extern "C" int rename(const char* from, const char* to) noexcept {
  ++renames;
  if (rename_error == 0) return renameat(AT_FDCWD, from, AT_FDCWD, to);
  errno = rename_error;
  return -1;
}

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;

constexpr char kNoNamespaces[] = "no namespaces";

void Tell(const std::string& path, const std::string& text) {
  const int file = open(path.c_str(), O_WRONLY | O_CLOEXEC);
  (void)!write(file, text.data(), text.size());
  close(file);
}

class VolumeTest : public CheckpointTest {
 protected:
  // What `work` returns, of a child for which the folder is a file system of 64 KiB.
  std::string OnVolume(const std::function<std::string()>& work) const {
    int ends[2];
    EXPECT_EQ(pipe(ends), 0);
    const pid_t child = fork();
    if (child == 0) {
      const std::string found = Mount() ? work() : kNoNamespaces;
      (void)!write(ends[1], found.data(), found.size());
      _exit(0);
    }
    close(ends[1]);
    std::string found(4096, '\0');
    found.resize(static_cast<size_t>(std::max<ssize_t>(0, read(ends[0], found.data(), 4096))));
    close(ends[0]);
    waitpid(child, nullptr, 0);
    return found;
  }

  bool Mount() const {
    const std::string user = fmt::format("0 {} 1", getuid());
    const std::string group = fmt::format("0 {} 1", getgid());
    if (unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0) return false;
    Tell("/proc/self/setgroups", "deny");
    Tell("/proc/self/uid_map", user);
    Tell("/proc/self/gid_map", group);
    return mount("tmpfs", folder_.c_str(), "tmpfs", 0, "size=64k") == 0;
  }

  absl::Status WriteAt(int64_t samples) const {
    return Write(api::CheckpointFile(folder_.string(), "uid-1", samples), SomeManifest(samples),
                 layout_, store_);
  }
  int64_t Files() const {
    return std::distance(fs::directory_iterator(folder_ / "uid-1"), fs::directory_iterator());
  }
};

TEST_F(VolumeTest, AFullOneKeepsWhatItHasAndTakesMoreOnceThereIsRoom) {
  const std::string found = OnVolume([&] {
    int64_t written = 0;
    absl::Status status;
    while ((status = WriteAt(written + 1)).ok()) ++written;
    std::string text = fmt::format("{}; ", status.ToString());
    text += Files() == written ? "all are there; " : "some are gone, or half a one is left; ";
    Retain(folder_.string(), "uid-1", 3, /*written=*/"");
    text += fmt::format("{} kept, ", Files());
    text +=
        FindNewest(folder_.string(), "uid-1")->manifest.samples == written ? "the newest; " : "";
    return text + WriteAt(written + 1).ToString();
  });
  if (found == kNoNamespaces) GTEST_SKIP() << "this machine lets nobody mount anything";
  EXPECT_EQ(found,
            "RESOURCE_EXHAUSTED: writing: No space left on device; all are there; 3 kept, the "
            "newest; OK");
}

TEST_F(VolumeTest, AReadOnlyOneIsKnownByItsError) {
  const std::string found = OnVolume([&] {
    std::string text = WriteAt(1).ToString();
    if (mount("", folder_.c_str(), "", MS_REMOUNT | MS_RDONLY, "") != 0)
      return text + "; no remount";
    text += "; " + WriteAt(2).ToString();
    return text + fmt::format("; {} there", Files());
  });
  if (found == kNoNamespaces) GTEST_SKIP() << "this machine lets nobody mount anything";
  EXPECT_EQ(found, "OK; PERMISSION_DENIED: creating: Read-only file system; 1 there");
}

TEST_F(VolumeTest, OneThatCannotRenameTakesCheckpointsUnderTheirOwnNames) {
  rename_error = ENOSYS;
  renames = 0;
  for (const int64_t samples : {1, 2, 3, 3}) EXPECT_EQ(WriteAt(samples), absl::OkStatus());
  rename_error = 0;
  EXPECT_EQ(renames, 1) << "only the first one is written twice";
  EXPECT_EQ(Files(), 3 + 1) << "and the mark";
  const std::string last = api::CheckpointFile(folder_.string(), "uid-1", 3);
  store::HostStore loaded(layout_.size, kChunk);
  ASSERT_TRUE(Load(last, layout_, loaded).ok());
  EXPECT_EQ(Weights(loaded), Weights(store_));
  fs::resize_file(last, fs::file_size(last) - 1);  // its writer has died
  Retain(folder_.string(), "uid-1", 1, /*written=*/"");
  EXPECT_EQ(FindNewest(folder_.string(), "uid-1")->manifest.samples, 2);
}

TEST_F(VolumeTest, OneThatCannotFlushFoldersTakesCheckpointsAllTheSame) {
  folder_error = EINVAL;
  EXPECT_EQ(WriteAt(1), absl::OkStatus());
  folder_error = EIO;
  EXPECT_EQ(WriteAt(2).message(), "cannot sync its directory: Input/output error");
  folder_error = 0;
  EXPECT_EQ(Files(), 2);
}

}  // namespace
}  // namespace grapevine::checkpoint
