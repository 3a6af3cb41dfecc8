#include "worker/script/mapped_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::script {
namespace {

TEST(MappedFile, TwoMappingsShowTheSameMemory) {
  const auto made = MappedFile::Make(5);
  ASSERT_NE(made, nullptr);
  const auto mapped = MappedFile::Map(dup(made->file()));
  ASSERT_NE(mapped, nullptr);
  ASSERT_EQ(mapped->bytes().size(), 5u);
  EXPECT_EQ(mapped->bytes()[4], std::byte{0});
  made->bytes()[4] = std::byte{7};
  EXPECT_EQ(mapped->bytes()[4], std::byte{7});
}

TEST(MappedFile, CannotBeShortened) {
  const auto made = MappedFile::Make(5);
  ASSERT_NE(made, nullptr);
  EXPECT_NE(ftruncate(made->file(), 1), 0);
}

TEST(MappedFile, RefusesWhatIsNoMemoryFile) {
  EXPECT_EQ(MappedFile::Map(open("/dev/null", O_RDWR)), nullptr);
  EXPECT_EQ(MappedFile::Make(0), nullptr);
}

class StateFolder : public testing::Test {
 protected:
  static constexpr size_t kLarge = 32 << 20;

  StateFolder() { setenv("GRAPEVINE_STATE_FOLDER", path_.c_str(), 1); }
  ~StateFolder() override { unsetenv("GRAPEVINE_STATE_FOLDER"); }

  bool IsInFolder(const std::shared_ptr<MappedFile>& file) const {
    const auto link = "/proc/self/fd/" + std::to_string(file->file());
    return std::filesystem::read_symlink(link).parent_path() == path_;
  }

  const TemporaryFolder folder_;
  const std::filesystem::path path_ = std::filesystem::canonical(folder_.path());
};

TEST_F(StateFolder, HasLargeStatesInPrivateFilesWithoutNamesOrHoles) {
  const std::filesystem::space_info disk = std::filesystem::space(path_);
  if (disk.available < disk.capacity / 9) GTEST_SKIP() << "the disk is too full";
  const auto made = MappedFile::MakeForState(kLarge);
  ASSERT_NE(made, nullptr);
  EXPECT_TRUE(IsInFolder(made));
  EXPECT_TRUE(std::filesystem::is_empty(path_));
  struct stat found{};
  ASSERT_EQ(fstat(made->file(), &found), 0);
  EXPECT_EQ(found.st_mode & 077, 0u);
  EXPECT_GE(static_cast<size_t>(found.st_blocks) * 512, kLarge);
  EXPECT_FALSE(IsInFolder(MappedFile::MakeForState(kLarge - 1)));
}

TEST_F(StateFolder, StatesAreInMemoryIfItLacksSpaceOrIsGone) {
  // No page of it is touched.
  const auto huge = MappedFile::MakeForState(std::filesystem::space(path_).capacity);
  ASSERT_NE(huge, nullptr);
  EXPECT_FALSE(IsInFolder(huge));
  std::filesystem::remove(path_);
  const auto made = MappedFile::MakeForState(kLarge);
  ASSERT_NE(made, nullptr);
  EXPECT_EQ(made->bytes().size(), kLarge);
}

}  // namespace
}  // namespace grapevine::script
