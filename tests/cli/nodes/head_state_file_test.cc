#include "cli/nodes/head_state_file.h"

#include <filesystem>

#include "gtest/gtest.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"
#include "tests/worker/checkpoint/failing_volume.h"

namespace grapevine::nodes {
namespace {

class HeadStateFileTest : public ::testing::Test {
 protected:
  ~HeadStateFileTest() override { SetVolumeFaults("", nullptr); }

  static void IgnoreModes(const std::string& folder) {
    SetVolumeFaults(folder, [](auto, const auto&) { return VolumeFault{.ignores_modes = true}; });
  }
  HeadState Read() const { return ParseHeadState(file_.Read().value().value()).value(); }

  const TemporaryFolder root_;
  const std::string home_ = root_.path() + "/home";
  const files::RunFolder folder_{root_.path() + "/run"};
  const HeadStateFile file_{folder_, CredentialsFolder(home_)};
  const HeadState public_{.port = 7070, .slurm_jobs = {"7"}};
  const HeadState state_{.token = "token",
                         .port = 7070,
                         .secret = {{"key", 1}},
                         .config_hash = "hash",
                         .nodes = {{"key", 2}},
                         .graph = {{"status", 3}},
                         .slurm_jobs = {"7"}};
};

TEST_F(HeadStateFileTest, AFolderThatHonoursModesHasTheWholeState) {
  EXPECT_EQ(file_.Read().value(), std::nullopt);
  EXPECT_EQ(file_.Write(state_).value(), folder_.head_state_file());
  file_.Withdraw();
  EXPECT_EQ(Read(), state_);
  EXPECT_FALSE(std::filesystem::exists(home_));
}

TEST_F(HeadStateFileTest, OtherwiseTheSecretsMoveToTheHomeFolderUntilTheJobEnds) {
  root_.Write("run/machines.json", SerializeHeadState(state_));  // of an earlier release
  IgnoreModes(folder_.path());
  EXPECT_EQ(Read(), state_);
  EXPECT_TRUE(file_.Write(state_).value().starts_with(home_));
  EXPECT_EQ(ReadFile(folder_.head_state_file()), SerializeHeadState(public_));
  EXPECT_EQ(Read(), state_);
  file_.Withdraw();
  EXPECT_EQ(Read(), public_);
}

TEST_F(HeadStateFileTest, NoSecretIsWrittenIfTheHomeFolderIgnoresModesToo) {
  IgnoreModes(root_.path());
  EXPECT_TRUE(absl::IsPermissionDenied(file_.Write(state_).status()));
  EXPECT_TRUE(
      absl::IsPermissionDenied(CredentialsFolder(home_).Publish({.uid = "u"}, "").status()));
  EXPECT_EQ(Read(), public_);
  EXPECT_TRUE(std::filesystem::is_empty(home_ + "/.grapevine"));
}

}  // namespace
}  // namespace grapevine::nodes
