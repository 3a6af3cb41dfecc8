#include "worker/script/mapped_file.h"

#include <fcntl.h>
#include <unistd.h>

#include "gtest/gtest.h"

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

}  // namespace
}  // namespace grapevine::script
