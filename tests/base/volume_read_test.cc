#include "base/volume_read.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine {
namespace {

TEST(VolumeRead, OnlyAMissingFileIsNotFound) {
  EXPECT_EQ(VolumeReadError(ENOENT, "a"), absl::NotFoundError("a: No such file or directory"));
  for (const int error : {EIO, ESTALE, ENOTCONN, EACCES}) {
    EXPECT_TRUE(absl::IsUnavailable(VolumeReadError(error, "a"))) << error;
  }
}

TEST(VolumeRead, ListsAFolder) {
  const TemporaryFolder folder;
  const std::filesystem::path file = folder.Write("a", "");
  EXPECT_THAT(ListFolder(folder.path()).value(), testing::ElementsAre(file));
  EXPECT_TRUE(absl::IsNotFound(ListFolder(folder.path() + "/b").status()));
}

TEST(VolumeRead, ReadsAWholeFile) {
  const TemporaryFolder folder;
  const std::string text(10000, 'x');
  EXPECT_EQ(ReadWholeFile(folder.Write("a", text)).value(), text);
  EXPECT_TRUE(absl::IsNotFound(ReadWholeFile(folder.path() + "/b").status()));
  EXPECT_TRUE(absl::IsUnavailable(ReadWholeFile(folder.path()).status()));
}

TEST(VolumeRead, RetriesOnlyWhileTheResultIsUnavailable) {
  int attempts = 0;
  const absl::Status status = RetryWhileUnavailable(
      [&] { return ++attempts == 1 ? absl::UnavailableError("") : absl::DataLossError(""); });
  EXPECT_TRUE(absl::IsDataLoss(status));
  EXPECT_EQ(attempts, 2);
}

}  // namespace
}  // namespace grapevine
