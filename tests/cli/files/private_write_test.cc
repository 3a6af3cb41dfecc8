#include "cli/files/private_write.h"

#include <filesystem>

#include "gtest/gtest.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

TEST(PrivateWrite, ReplacesAFileByOneThatOnlyItsOwnerCanRead) {
  using std::filesystem::perms;
  for (const auto write : {WritePrivately, WriteSecret}) {
    const TemporaryFolder folder;
    const std::string file = folder.Write("file", "a longer text");
    ASSERT_TRUE(write(file, "new").ok());
    EXPECT_EQ(ReadFile(file), "new");
    EXPECT_EQ(std::filesystem::status(file).permissions(), perms::owner_read | perms::owner_write);
    EXPECT_TRUE(absl::IsUnavailable(write(file + "/below", "")));
    EXPECT_EQ(std::ranges::distance(std::filesystem::directory_iterator(folder.path())), 1);
  }
}

}  // namespace
}  // namespace grapevine::files
