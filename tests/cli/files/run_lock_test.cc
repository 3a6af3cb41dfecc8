#include "cli/files/run_lock.h"

#include <unistd.h>

#include <filesystem>

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::files {
namespace {

class RunLockTest : public ::testing::Test {
 protected:
  ~RunLockTest() override { std::filesystem::remove_all(root_); }

  const std::string root_ = fmt::format("{}/run_lock_{}", testing::TempDir(), getpid());
  const RunFolder folder_ = RunFolder::Create(root_, "uid").value();
};

TEST_F(RunLockTest, ASecondRunIsRefusedUntilTheFirstHasEnded) {
  auto first = RunLock::Acquire(folder_);
  ASSERT_TRUE(first.ok() && (*first)->status().ok());
  const absl::Status second = RunLock::Acquire(folder_).status();
  EXPECT_TRUE(absl::IsInvalidArgument(second)) << second;
  EXPECT_THAT(second.ToString(), testing::HasSubstr(fmt::format("in process {} on ", getpid())));
  first->reset();
  const auto third = RunLock::Acquire(folder_);
  EXPECT_TRUE(third.ok() && (*third)->status().ok());
}

TEST_F(RunLockTest, AFolderThatCannotBeLockedDoesNotStopTheRun) {
  std::filesystem::create_directory(folder_.path() + "/.lock");
  const auto lock = RunLock::Acquire(folder_);
  ASSERT_TRUE(lock.ok());
  EXPECT_THAT((*lock)->status().ToString(), testing::HasSubstr("cannot lock " + folder_.path()));
}

}  // namespace
}  // namespace grapevine::files
