// `grapevine run` with checkpoints on a volume that fails.

#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/programs/run_process.h"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::programs {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class RunVolume : public testing::Test {
 protected:
  // Resumes the first run's job, if there was one. preloaded_volume.cc describes `fault`.
  std::unique_ptr<RunProcess> Start(const char* fault, int epochs,
                                    const std::vector<std::string>& options = {}) const {
    std::vector<std::string> arguments{GRAPEVINE_SOURCE_DIR "/examples/digits.yaml", "--workers=1"};
    for (const std::string& field :
         {"checkpoint.path=" + volume_.path(), "training.epochs=" + std::to_string(epochs),
          std::string("checkpoint.keep=1"), std::string("failurePolicy.maxRestarts=0")}) {
      arguments.insert(arguments.end(), {"--set", field});
    }
    arguments.append_range(options);
    if (!uid_.empty()) arguments.insert(arguments.end(), {"--resume", uid_});
    if (fault != nullptr) {
      setenv("LD_PRELOAD", GRAPEVINE_PRELOADED_VOLUME, 1);
      setenv("FAILING_VOLUME", volume_.path().c_str(), 1);
      setenv("FAILING_VOLUME_FAULT", fault, 1);
    }
    auto run = std::make_unique<RunProcess>(arguments);
    unsetenv("LD_PRELOAD");
    return run;
  }

  void TrainOneEpoch(const char* fault = nullptr) {
    const auto run = Start(fault, 1);
    ASSERT_EQ(run->Wait(), 0) << run->Output();
    uid_ = run->Report()["uid"].get<std::string>();
    checkpoint_ = run->Report()["final_checkpoint"].get<std::string>();
  }

  void ExpectToResume(const char* fault) const {
    const auto run = Start(fault, 2);
    ASSERT_EQ(run->Wait(), 0) << run->Output();
    EXPECT_THAT(run->Output(), HasSubstr("joined: checkpoint"));
  }

  void ExpectToFail(const char* fault, int exit_status, const std::string& cause) const {
    const auto run = Start(fault, 2);
    EXPECT_EQ(run->Wait(), exit_status) << run->Output();
    EXPECT_THAT(run->Output(), HasSubstr(cause));
    EXPECT_THAT(run->Output(), Not(HasSubstr("joined:")));
    EXPECT_TRUE(std::filesystem::exists(checkpoint_));
  }

  const TemporaryFolder volume_;
  std::string uid_;
  std::string checkpoint_;
};

TEST_F(RunVolume, AResumedJobNeverStartsFromTheSeed) {
  ASSERT_NO_FATAL_FAILURE(TrainOneEpoch());
  ExpectToFail("list", 1, uid_ + ": Input/output error");
  ExpectToFail("list-missing", 2, uid_ + ": No such file or directory");
  ExpectToResume("list-once");
}

TEST_F(RunVolume, AJobWhoseCheckpointsAreDamagedIsNotResumed) {
  ASSERT_NO_FATAL_FAILURE(TrainOneEpoch());
  std::filesystem::resize_file(checkpoint_, 0);
  ExpectToFail(nullptr, 2, "0 bytes, too short for a checkpoint");
}

TEST_F(RunVolume, ACheckpointMayTakeLongerToReadThanAWorkerMayBeSilent) {
  ASSERT_NO_FATAL_FAILURE(TrainOneEpoch());
  const auto run = Start("slow", 2);
  ASSERT_TRUE(run->WaitForOutput("joined: checkpoint")) << run->Output();
}

TEST_F(RunVolume, ADamagedCheckpointIsSkippedWithAWarning) {
  ASSERT_NO_FATAL_FAILURE(TrainOneEpoch());
  const std::string older = ReadFile(checkpoint_);
  const auto second = Start(nullptr, 2);
  ASSERT_EQ(second->Wait(), 0) << second->Output();
  const std::string newer = second->Report()["final_checkpoint"].get<std::string>();
  std::string bytes = ReadFile(newer);
  bytes[bytes.size() / 2] ^= 1;
  for (const auto& [content, cause] : {std::pair(bytes.substr(0, 100), "it is incomplete"),
                                       std::pair(bytes, "does not match its checksum")}) {
    std::ofstream(checkpoint_, std::ios::binary) << older;
    std::ofstream(newer, std::ios::binary) << content;
    const auto run = Start(nullptr, 1);
    ASSERT_EQ(run->Wait(), 0) << run->Output();
    EXPECT_THAT(run->Output(),
                testing::ContainsRegex(std::string("warning: .*older one: .*") + cause));
  }
}

TEST_F(RunVolume, ARenameThatLosesTheDataLosesNoCheckpoint) {
  ASSERT_NO_FATAL_FAILURE(TrainOneEpoch("rename"));
  EXPECT_TRUE(std::filesystem::exists(volume_.path() + "/" + uid_ + "/.cannot-rename"));
  ExpectToResume("rename");
}

TEST_F(RunVolume, AHeadLeavesNoSecretWhereOthersCanReadItAndKeepsItsTokenAfterACrash) {
  const TemporaryFolder home;
  const std::string own_home = std::getenv("HOME");
  const auto start = [&](int epochs) {
    setenv("HOME", home.path().c_str(), 1);
    auto run = Start("public", epochs, {"--listen", "127.0.0.1:0"});
    setenv("HOME", own_home.c_str(), 1);
    EXPECT_TRUE(run->WaitForOutput(") joined")) << run->Output();
    return run;
  };
  const auto token = [&] {
    uid_ = std::filesystem::directory_iterator(volume_.path())->path().filename();
    const std::string state = ReadFile(home.path() + "/.grapevine/" + uid_ + ".machines.json");
    return nlohmann::json::parse(state)["token"].get<std::string>();
  };
  start(100'000);  // and is killed
  const std::string first = token();
  const auto resumed = start(100'000);
  EXPECT_EQ(token(), first);
  for (const auto& entry : std::filesystem::recursive_directory_iterator(volume_.path())) {
    if (entry.is_directory()) continue;
    EXPECT_THAT(ReadFile(entry.path()), Not(testing::ContainsRegex(first + "|\"Secret\"")))
        << entry.path();
  }
  resumed->Signal(SIGINT);
  EXPECT_EQ(resumed->Wait(), 130) << resumed->Output();
  EXPECT_FALSE(std::filesystem::exists(home.path() + "/.grapevine/" + uid_ + ".machines.json"));
}

TEST_F(RunVolume, AFolderThatMayOnlyBeWrittenWorksWithAWarning) {
  for (const char* fault : {"read-denied", "write-only"}) {
    uid_.clear();
    const auto run = Start(fault, 1);
    ASSERT_EQ(run->Wait(), 0) << run->Output();
    EXPECT_THAT(run->Report()["warnings"].dump(), HasSubstr("CheckpointsWriteOnly")) << fault;
    uid_ = run->Report()["uid"].get<std::string>();
    checkpoint_ = run->Report()["final_checkpoint"].get<std::string>();
  }
  ExpectToFail("read-denied", 1, "Permission denied");
  ExpectToResume(nullptr);
}

}  // namespace
}  // namespace grapevine::programs
