#include <filesystem>

#include "cli/slurm/requeued_run.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"
#include "tests/worker/checkpoint/failing_volume.h"

namespace grapevine::slurm {
namespace {

TEST(RequeueKey, IsNotWrittenWhereModesAreIgnored) {
  const TemporaryFolder home("/dev/shm");
  const TemporaryFolder bucket;
  SetVolumeFaults(bucket.path(),
                  [](auto, const auto&) { return VolumeFault{.ignores_modes = true}; });
  EXPECT_EQ(RequeueKey(home.path(), bucket.path()).size(), 32u);
  EXPECT_EQ(RequeueKey(bucket.path(), bucket.path()), "");
  SetVolumeFaults("", nullptr);
  EXPECT_TRUE(std::filesystem::is_empty(bucket.path()));
}

}  // namespace
}  // namespace grapevine::slurm
