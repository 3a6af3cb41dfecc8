#include "cli/slurm/requeued_run.h"

#include <filesystem>
#include <fstream>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::slurm {
namespace {

class RequeuedRunTest : public testing::Test {
 protected:
  // Slurm starts the batch script.
  void StartJob(int restarts, const std::string& job = "7") {
    job_ = job;
    restarts_ = restarts;
    ++starts_;
  }

  SlurmRun Describe(const std::string& script, std::vector<std::string> environment = {},
                    int task = 0) {
    environment.push_back("MASTER_ADDR=node" + std::to_string(starts_));
    environment.push_back("SLURM_STEP_ID=" + std::to_string(++steps_));
    SlurmRun run = DescribeSlurmRun({.command = {"python", script}}, task, environment);
    run.job = job_;
    run.restarts = restarts_;
    run.job_start = std::to_string(starts_);
    return run;
  }

  // Returns the run's UID. New runs get a, b, c and so on.
  std::string Step(const std::string& script, const std::vector<std::string>& environment = {},
                   int task = 0) {
    const SlurmRun run = Describe(script, environment, task);
    const EarlierRun earlier = ClaimEarlierRun(run, checkpoints_).value();
    if (!earlier.uid.empty()) return earlier.uid;
    std::string uid(1, next_uid_++);
    EXPECT_TRUE(RecordSlurmRun(run, files::RunFolder::Create(checkpoints_, uid).value()).ok());
    return uid;
  }

  const TemporaryFolder folder_;
  const std::string checkpoints_ = folder_.path() + "/checkpoints";
  std::string job_ = "7";
  int restarts_ = 0;
  int starts_ = 0;
  int steps_ = 0;
  char next_uid_ = 'a';
};

TEST_F(RequeuedRunTest, EachStepResumesItsOwnRunAlsoIfOthersAreSkipped) {
  EXPECT_EQ(Step("pretrain.py"), "a");
  EXPECT_EQ(Step("tune.py"), "b");
  StartJob(1);
  EXPECT_EQ(Step("tune.py"), "b");
  EXPECT_EQ(Step("distill.py"), "c");
  StartJob(3);
  EXPECT_EQ(Step("pretrain.py"), "a");
  EXPECT_EQ(Step("tune.py"), "b");
  EXPECT_EQ(Step("distill.py"), "c");
}

TEST_F(RequeuedRunTest, IdenticalStepsResumeInTheirOrder) {
  for (const char* uid : {"a", "b"}) EXPECT_EQ(Step("train.py"), uid);
  for (const int restarts : {1, 2}) {
    StartJob(restarts);
    for (const char* uid : {"a", "b", "c"}) EXPECT_EQ(Step("train.py"), uid);
  }
}

TEST_F(RequeuedRunTest, VariablesThatDifferedBetweenStepsMustMatch) {
  EXPECT_EQ(Step("train.py", {"SEED=1", "CUDA_VISIBLE_DEVICES=0"}), "a");
  EXPECT_EQ(Step("train.py", {"SEED=2", "CUDA_VISIBLE_DEVICES=1"}), "b");
  StartJob(1);
  EXPECT_EQ(Step("train.py", {"SEED=2", "CUDA_VISIBLE_DEVICES=5"}), "b");
  EXPECT_THAT(ClaimEarlierRun(Describe("train.py", {"SEED=3"}), checkpoints_)->others,
              testing::ElementsAre("a"));
  EXPECT_EQ(Step("train.py", {"SEED=1"}), "a");
}

TEST_F(RequeuedRunTest, NamesTheVariablesThatChangedSinceTheFirstStart) {
  EXPECT_EQ(Step("train.py", {"SEED=1", "SAME=1", "OLD=1"}), "a");
  StartJob(1);
  const SlurmRun run = Describe("train.py", {"SEED=2", "SAME=1", "NEW=1"});
  EXPECT_THAT(ClaimEarlierRun(run, checkpoints_).value().changed,
              testing::ElementsAre("MASTER_ADDR", "NEW", "OLD", "SEED"));
}

TEST_F(RequeuedRunTest, TasksThatTrainSeparateJobsKeepThem) {
  EXPECT_EQ(Step("train.py", {}, 0), "a");
  EXPECT_EQ(Step("train.py", {}, 1), "b");
  StartJob(1);
  EXPECT_EQ(Step("train.py", {}, 1), "b");
}

TEST_F(RequeuedRunTest, RunsOfOtherJobsAreNotResumedEvenWithTheSameId) {
  EXPECT_EQ(Step("train.py"), "a");
  EXPECT_EQ(Step("tune.py"), "b");
  StartJob(1);
  EXPECT_EQ(Step("train.py"), "a");
  StartJob(1, "8");
  EXPECT_EQ(Step("train.py"), "c");
  StartJob(0);
  EXPECT_EQ(Step("train.py"), "d");
  StartJob(1);
  EXPECT_EQ(Step("train.py"), "d");
  EXPECT_EQ(Step("tune.py"), "e");
  StartJob(0);
  EXPECT_EQ(Step("train.py"), "f");
  StartJob(0);
  EXPECT_EQ(Step("train.py"), "g");
  StartJob(1);
  EXPECT_EQ(Step("train.py"), "g");
}

TEST_F(RequeuedRunTest, ARunThatAParallelStepIsClaimingIsLeftToIt) {
  for (const char* uid : {"a", "b"}) EXPECT_EQ(Step("train.py"), uid);
  StartJob(1);
  std::ofstream(checkpoints_ + "/a/slurm-7-1.json") << "{";
  EXPECT_EQ(Step("train.py"), "b");
}

TEST_F(RequeuedRunTest, ARecordThatCannotBeReadIsAnError) {
  StartJob(1);
  EXPECT_EQ(Step("train.py"), "a");
  std::filesystem::create_directory(checkpoints_ + "/a/slurm-7-0.json");
  StartJob(2);
  EXPECT_TRUE(absl::IsUnavailable(ClaimEarlierRun(Describe("train.py"), checkpoints_).status()));
}

}  // namespace
}  // namespace grapevine::slurm
