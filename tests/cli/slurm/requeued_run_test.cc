#include "cli/slurm/requeued_run.h"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <set>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::slurm {
namespace {

using ::testing::ContainsRegex;

// SEED=1 and SEED=2 in records of 0.4.0.
constexpr char kSeed1[] = "fqqmz032";
constexpr char kSeed2[] = "grjqb3wm";

struct StepOptions {
  std::string name;
  std::string report;
  int task = 0;
};

class RequeuedRunTest : public testing::Test {
 protected:
  // Slurm starts the batch script.
  void StartJob(int restarts, const std::string& job = "7") {
    job_ = job;
    restarts_ = restarts;
    ++starts_;
  }

  SlurmRun Describe(const std::string& script, const StepOptions& options = {}) const {
    SlurmRun run = DescribeSlurmRun(
        {.rank = options.task, .job = job_, .cluster = "lab", .restarts = restarts_},
        {.command = {"python", script}}, options.name, {{"--report", options.report}});
    run.job_start = std::to_string(starts_);
    run.key = key_;
    std::erase_if(run.environment,
                  [](const std::string& each) { return !each.starts_with("SEED="); });
    return run;
  }

  // The record that 0.4.0 wrote for `python train.py`, with fewer variables.
  void StepOfEarlierRelease(const std::string& hash_of_seed) {
    const auto folder = files::RunFolder::Create(checkpoints_, std::string(1, next_uid_++));
    std::ofstream(folder->path() + "/slurm-lab-7-0.json")
        << nlohmann::json{{"written", ++steps_},
                          {"jobStart", "0"},
                          {"command", "tvaxpdergk7j3dw1"},
                          {"variables", {{"--report", "w8at7aar"}, {"SEED", hash_of_seed}}}};
  }

  std::string StepWithSeed(const char* seed) {
    setenv("SEED", seed, 1);
    std::string uid = Step("train.py");
    unsetenv("SEED");
    return uid;
  }

  // Returns the run's UID. New runs get a, b, c and so on.
  std::string Step(const std::string& script, const StepOptions& options = {}) {
    const SlurmRun run = Describe(script, options);
    const EarlierRun earlier = ClaimEarlierRun(run, checkpoints_).value();
    message_ = earlier.message ? earlier.message->Line(output::Style::kPlain) : "";
    if (!earlier.uid.empty()) return earlier.uid;
    std::string uid(1, next_uid_++);
    EXPECT_TRUE(RecordSlurmRun(run, files::RunFolder::Create(checkpoints_, uid).value()).ok());
    return uid;
  }

  const TemporaryFolder folder_;
  const std::string checkpoints_ = folder_.path() + "/checkpoints";
  std::string job_ = "7";
  std::string key_;
  std::string message_;  // of the last step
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

TEST_F(RequeuedRunTest, NamesTellEqualCommandsApart) {
  EXPECT_EQ(Step("train.py", {.name = "seed 1"}), "a");
  EXPECT_EQ(Step("train.py", {.name = "../\xff"}), "b");
  EXPECT_EQ(Step("train.py"), "c");
  EXPECT_EQ(message_, "");
  StartJob(1);
  EXPECT_EQ(Step("train.py", {.name = "seed 3"}), "d");
  EXPECT_EQ(Step("tune.py", {.name = "seed 1"}), "e");
  EXPECT_EQ(Step("train.py"), "c");
  EXPECT_EQ(Step("train.py", {.name = "../\xff"}), "b");
  EXPECT_EQ(Step("train.py", {.name = "seed 1"}), "a");
}

TEST_F(RequeuedRunTest, WithoutAKeyNoneOfSeveralEqualRunsIsResumed) {
  EXPECT_EQ(StepWithSeed("1"), "a");
  EXPECT_EQ(StepWithSeed("2"), "b");
  EXPECT_THAT(message_, ContainsRegex("the same command as a; .* --requeue-name"));
  StartJob(1);
  for (const char* uid : {"c", "d"}) {
    EXPECT_EQ(StepWithSeed("2"), uid);
    EXPECT_THAT(message_, ContainsRegex("^warning: .* --requeue-name, .* one of a, b$"));
  }
}

TEST_F(RequeuedRunTest, ARunIsResumedOnceInEachRestartWhateverTheEnvironment) {
  EXPECT_EQ(StepWithSeed("1"), "a");
  StartJob(1);
  EXPECT_EQ(StepWithSeed("2"), "a");
  EXPECT_EQ(message_, "Slurm has requeued this job; resuming a");
  EXPECT_EQ(StepWithSeed("1"), "b");
}

TEST_F(RequeuedRunTest, WithAKeyVariablesTellEqualCommandsApart) {
  key_ = "secret";
  EXPECT_EQ(StepWithSeed("1"), "a");
  EXPECT_EQ(StepWithSeed("2"), "b");
  EXPECT_EQ(message_, "");
  std::string record;
  std::getline(std::ifstream(checkpoints_ + "/a/slurm-lab-7-0.json"), record);
  EXPECT_THAT(record, ContainsRegex("SEED"));
  EXPECT_THAT(record, testing::Not(ContainsRegex(key_ + "|" + kSeed1)));
  StartJob(1);
  EXPECT_EQ(StepWithSeed("2"), "b");
  EXPECT_EQ(message_, "Slurm has requeued this job; resuming b");
  EXPECT_EQ(StepWithSeed("3"), "c");
  key_ = "of another home folder";
  StartJob(2);
  EXPECT_EQ(StepWithSeed("2"), "d");
  EXPECT_THAT(message_, ContainsRegex("^warning: .* several earlier runs match"));
}

TEST_F(RequeuedRunTest, RunsWithEqualVariablesResumeInTheirOrder) {
  key_ = "secret";
  for (const char* uid : {"a", "b"}) EXPECT_EQ(StepWithSeed("1"), uid);
  for (const int restarts : {1, 2}) {
    StartJob(restarts);
    EXPECT_EQ(StepWithSeed("1"), "a");
    EXPECT_THAT(message_, ContainsRegex("^warning: .* resuming a; .* order, .* --requeue-name$"));
    for (const char* uid : {"b", "c"}) EXPECT_EQ(StepWithSeed("1"), uid);
  }
}

TEST_F(RequeuedRunTest, ARunWithAnotherKeyIsNotTakenBecauseTheOthersDiffer) {
  key_ = "of another home folder";
  EXPECT_EQ(StepWithSeed("1"), "a");
  key_ = "secret";
  EXPECT_EQ(StepWithSeed("2"), "b");
  StartJob(1);
  EXPECT_EQ(StepWithSeed("3"), "c");
  EXPECT_EQ(StepWithSeed("2"), "b");
}

TEST_F(RequeuedRunTest, TheOnlyRunIsResumedAlsoWithOtherVariablesOrAnotherKey) {
  key_ = "secret";
  EXPECT_EQ(StepWithSeed("1"), "a");
  StartJob(1);
  EXPECT_EQ(StepWithSeed("2"), "a");
  EXPECT_THAT(message_, ContainsRegex("^warning: .* other values of SEED$"));
  key_ = "of another home folder";
  StartJob(2);
  EXPECT_EQ(StepWithSeed("1"), "a");
  EXPECT_EQ(message_, "Slurm has requeued this job; resuming a");
}

TEST_F(RequeuedRunTest, SettingsThatDifferedBetweenStepsMustMatch) {
  EXPECT_EQ(Step("train.py", {.report = "1"}), "a");
  EXPECT_EQ(Step("train.py", {.report = "2"}), "b");
  EXPECT_EQ(message_, "");
  StartJob(1);
  EXPECT_EQ(Step("train.py", {.report = "2"}), "b");
  EXPECT_EQ(Step("train.py", {.report = "3"}), "c");
  EXPECT_THAT(message_, ContainsRegex("^warning: .* no earlier run matches .*: a$"));
  EXPECT_EQ(Step("train.py", {.report = "1"}), "a");
}

TEST_F(RequeuedRunTest, NamesTheSettingsThatChangedSinceTheFirstStart) {
  EXPECT_EQ(Step("train.py", {.report = "1"}), "a");
  StartJob(1);
  EXPECT_EQ(Step("train.py", {.report = "2"}), "a");
  EXPECT_THAT(message_, ContainsRegex("^warning: .* other values of --report$"));
}

TEST_F(RequeuedRunTest, RunsOfAnEarlierReleaseResumeByTheirEnvironmentAndOrder) {
  for (const char* seed : {kSeed1, kSeed2, kSeed2}) StepOfEarlierRelease(seed);
  for (const int restarts : {1, 2}) {
    StartJob(restarts);
    for (const char* uid : {"b", "c"}) EXPECT_EQ(StepWithSeed("2"), uid);
    EXPECT_EQ(StepWithSeed("1"), "a");
    EXPECT_EQ(message_, "Slurm has requeued this job; resuming a");
  }
}

TEST_F(RequeuedRunTest, ARunOfAnEarlierReleaseIsNotTakenForALaterOne) {
  StepOfEarlierRelease(kSeed1);
  StartJob(1);
  EXPECT_EQ(StepWithSeed("1"), "a");
  EXPECT_EQ(StepWithSeed("2"), "b");
  StartJob(2);
  EXPECT_EQ(StepWithSeed("2"), "c");
}

TEST_F(RequeuedRunTest, TasksThatTrainSeparateJobsKeepThem) {
  EXPECT_EQ(Step("train.py", {.task = 0}), "a");
  EXPECT_EQ(Step("train.py", {.task = 1}), "b");
  StartJob(1);
  EXPECT_EQ(Step("train.py", {.task = 1}), "b");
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
  EXPECT_EQ(Step("train.py"), "a");
  StartJob(1);
  std::ofstream(checkpoints_ + "/a/slurm-lab-7-1.json") << "{";
  EXPECT_EQ(Step("train.py"), "b");
}

TEST_F(RequeuedRunTest, ARecordThatCannotBeReadIsAnError) {
  StartJob(1);
  EXPECT_EQ(Step("train.py"), "a");
  std::filesystem::create_directory(checkpoints_ + "/a/slurm-lab-7-0.json");
  StartJob(2);
  EXPECT_TRUE(absl::IsUnavailable(ClaimEarlierRun(Describe("train.py"), checkpoints_).status()));
}

// The checkpoints are on another file system than the folders of `homes_`.
class RequeueKeyTest : public testing::Test {
 protected:
  static std::string Home(const TemporaryFolder& parent, const std::string& name) {
    std::string home = parent.path() + "/" + name;
    std::filesystem::create_directory(home);
    return home;
  }

  const TemporaryFolder homes_{"/dev/shm"};
  const TemporaryFolder volume_;
  const std::string checkpoints_ = volume_.path() + "/checkpoints";
};

TEST_F(RequeueKeyTest, ASharedHomeFolderKeepsItOutOfTheCheckpoints) {
  const std::string key = RequeueKey(Home(volume_, "home"), checkpoints_);
  EXPECT_EQ(key.size(), 32u);
  EXPECT_EQ(RequeueKey(Home(volume_, "home"), checkpoints_), key);
  EXPECT_TRUE(std::filesystem::is_empty(checkpoints_));
}

TEST_F(RequeueKeyTest, NodesWithTheirOwnHomeFolderOrWithoutOneHaveTheSameKey) {
  const std::string key = RequeueKey(Home(homes_, "n1"), checkpoints_);
  EXPECT_EQ(key.size(), 32u);
  for (const std::string& home : {Home(homes_, "n2"), Home(volume_, "n3"), std::string()})
    EXPECT_EQ(RequeueKey(home, checkpoints_), key) << home;
  const std::filesystem::directory_entry file = *std::filesystem::directory_iterator(checkpoints_);
  EXPECT_THAT(file.path().filename().string(), testing::MatchesRegex(R"(\.requeue-[0-9]+\.key)"));
  EXPECT_EQ(file.status().permissions(),
            std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
}

TEST_F(RequeueKeyTest, TheNodeThatServesTheHomeFolderHasTheKeyOfTheOthers) {
  const std::string key = RequeueKey(Home(volume_, "mounted"), checkpoints_);
  std::filesystem::copy(Home(volume_, "mounted"), Home(homes_, "local"));
  EXPECT_EQ(RequeueKey(Home(homes_, "local"), checkpoints_), key);
}

TEST_F(RequeueKeyTest, StepsThatStartAtOnceHaveTheSameKey) {
  std::vector<std::future<std::string>> steps(8);
  for (size_t i = 0; i < steps.size(); ++i)
    steps[i] = std::async(RequeueKey, Home(homes_, std::to_string(i / 2)), checkpoints_);
  std::set<std::string> keys;
  for (auto& step : steps) keys.insert(step.get());
  EXPECT_THAT(keys, testing::ElementsAre(testing::SizeIs(32)));
}

TEST_F(RequeueKeyTest, AnIncompleteKeyIsNotUsed) {
  volume_.Write("home/requeue.key", "abc");
  const std::string key = RequeueKey(Home(volume_, "home"), checkpoints_);
  EXPECT_EQ(key.size(), 32u);
  EXPECT_EQ(RequeueKey("", checkpoints_), key);
}

TEST_F(RequeueKeyTest, ThereIsNoneIfNoFolderCanBeWritten) {
  const std::string file = volume_.Write("file", "");
  EXPECT_EQ(RequeueKey(file, file + "/checkpoints"), "");
}

}  // namespace
}  // namespace grapevine::slurm
