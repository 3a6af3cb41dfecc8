#include "cli/files/checkpoint_header.h"

#include <sys/stat.h>

#include "gtest/gtest.h"
#include "tests/cli/files/fake_checkpoint.h"
#include "tests/temporary_folder.h"

namespace grapevine::files {
namespace {

TEST(CheckpointHeader, HasTheJobItsSamplesAndTheFrozenFile) {
  const TemporaryFolder folder;
  const auto header = ReadCheckpointHeader(folder.Write("a", FakeCheckpoint("job", 7, "0f")));
  ASSERT_TRUE(header.ok()) << header.status();
  EXPECT_EQ(header->job_uid, "job");
  EXPECT_EQ(header->samples, 7);
  EXPECT_EQ(header->frozen_file, folder.path() + "/frozen/0f.safetensors");
  EXPECT_EQ(ReadCheckpointHeader(folder.Write("a", FakeCheckpoint("job", 7, "../a")))->frozen_file,
            "");
}

TEST(CheckpointHeader, OtherFilesHaveNone) {
  const TemporaryFolder folder;
  const std::string pipe = folder.path() + "/pipe";
  ASSERT_EQ(mkfifo(pipe.c_str(), 0600), 0);
  for (const std::string& file :
       {folder.Write("empty", ""), folder.Write("text", "a user's notes"), folder.path(), pipe,
        folder.Write("cut", FakeCheckpoint("job", 7).substr(0, 20))}) {
    EXPECT_TRUE(absl::IsInvalidArgument(ReadCheckpointHeader(file).status())) << file;
  }
  EXPECT_TRUE(absl::IsNotFound(ReadCheckpointHeader(folder.path() + "/none").status()));
}

}  // namespace
}  // namespace grapevine::files
