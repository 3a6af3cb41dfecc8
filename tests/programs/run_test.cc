#include <pty.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <stdexcept>
#include <thread>
#include <utility>

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/process_state.h"
#include "tests/programs/run_process.h"
#include "tests/read_file.h"
#include "tests/short_tests.h"
#include "tests/temporary_folder.h"
#include "tests/worker/builtin/dataset/png_file.h"
#include "tests/worker/builtin/dataset/test_folder.h"

namespace grapevine::programs {
namespace {

using ::testing::HasSubstr;

std::vector<std::string> Digits(int workers, int epochs) {
  return {GRAPEVINE_SOURCE_DIR "/examples/digits.yaml", "--workers", std::to_string(workers),
          "--set", "training.epochs=" + std::to_string(epochs)};
}

std::vector<std::string> operator+(std::vector<std::string> all, std::vector<std::string> more) {
  all.insert(all.end(), more.begin(), more.end());
  return all;
}

TEST(Run, TrainsToSuccessAndReportsIt) {
  const int epochs = ShortTests() ? 4 : 20;
  RunProcess run(Digits(2, epochs));
  ASSERT_EQ(run.Wait(), 0) << run.Output();
  EXPECT_THAT(run.Output(), HasSubstr("metrics at http://127.0.0.1:"));
  const auto report = run.Report();
  EXPECT_EQ(report["state"], "Succeeded");
  EXPECT_GT(report["accuracy"], ShortTests() ? 0.5 : 0.9);
  EXPECT_EQ(report["samples"], 1437 * epochs - epochs * (1437 % 16 == 1 ? 1 : 0));
  EXPECT_EQ(report["members"]["joined"], 2);
  EXPECT_EQ(report["members"]["lost"], 0);
  EXPECT_GT(report["exchanges"]["completed"], 0);
  EXPECT_EQ(report["per_member"].size(), 2u);
  EXPECT_TRUE(std::filesystem::exists(report["final_checkpoint"].get<std::string>()));
}

// The report of a run of the digits, which has to learn them and to count each sample once.
nlohmann::json TrainDigitsBy(const std::string& algorithm, int workers, int epochs) {
  RunProcess run(Digits(workers, epochs) +
                 std::vector<std::string>{"--set", "algorithm=" + algorithm});
  if (run.Wait() != 0) throw std::runtime_error(run.Output());
  auto report = run.Report();
  EXPECT_EQ(report["algorithm"], algorithm);
  EXPECT_EQ(report["state"], "Succeeded");
  EXPECT_GT(report["accuracy"], ShortTests() ? 0.5 : 0.9);
  EXPECT_EQ(report["samples"], 1437 * epochs - epochs * (1437 % 16 == 1 ? 1 : 0));
  return report;
}

TEST(Run, FewExchangesAreTorn) {
  const auto report = TrainDigitsBy("ADPSGD", 2, ShortTests() ? 4 : 20);
  // A machine that stands still for a second tears the exchange under way.
  EXPECT_LT(20 * report["exchanges"]["torn"].get<int>(), report["exchanges"]["completed"]);
}

TEST(Run, WithApsgdOneWorkerServesTheOthers) {
  const auto report = TrainDigitsBy("APSGD", 4, ShortTests() ? 8 : 40);
  for (const auto& member : report["per_member"]) {
    EXPECT_EQ(member["steps"] == 0, member["id"] == 1) << member;
    EXPECT_GT(member["exchanges"], 0) << member;
  }
}

TEST(Run, WithDpsgdWorkersKeepUpWithTheirNeighbours) {
  const auto report = TrainDigitsBy("DPSGD", 3, ShortTests() ? 4 : 20);
  // In a ring of three, which is a path, one member has two neighbours.
  int64_t steps = 0;
  for (const auto& member : report["per_member"]) steps += member["steps"].get<int64_t>();
  EXPECT_GT(report["exchanges"]["completed"], steps / 2);
}

TEST(Run, WithAllReduceAllWorkersTakeTheSameSteps) {
  const auto report = TrainDigitsBy("AllReduce", 2, ShortTests() ? 4 : 20);
  ASSERT_EQ(report["per_member"].size(), 2u);
  for (const auto& member : report["per_member"]) {
    EXPECT_GE(20 * member["averages"].get<int>(), 19 * member["steps"].get<int>()) << member;
  }
}

TEST(Run, LearnsAsWithOneWorkerWhileTheJobGrowsAndShrinks) {
  const int epochs = ShortTests() ? 200 : 1000;
  RunProcess run({GRAPEVINE_SOURCE_DIR "/examples/digits.yaml", "--events",
                  "20%:scale=16,70%:scale=2", "--set", fmt::format("training.epochs={}", epochs)});
  ASSERT_EQ(run.Wait(), 0) << run.Output();
  const auto report = run.Report();
  EXPECT_GT(report["accuracy"], 0.95);
  EXPECT_EQ(report["samples"], 1437 * epochs);
  EXPECT_EQ(report["members"]["lost"], 0);
}

TEST(Run, WritesAProfileOfEachWorker) {
  const std::filesystem::path folder =
      std::filesystem::path(testing::TempDir()) / fmt::format("grapevine_profiles_{}", getpid());
  RunProcess run(Digits(2, ShortTests() ? 10 : 50) + std::vector<std::string>{"--profile", folder});
  EXPECT_EQ(run.Wait(), 0) << run.Output();
  for (const char* worker : {"digits-0-0", "digits-1-0"}) {
    std::ifstream file(folder / fmt::format("{}.json", worker));
    const auto events = nlohmann::json::parse(file, nullptr, /*allow_exceptions=*/false);
    ASSERT_TRUE(events.is_array()) << worker;
    std::map<int, std::vector<std::pair<int64_t, int64_t>>> rows;
    std::set<std::string> names;
    for (const auto& event : events) {
      names.insert(event["name"]);
      if (event["ph"] != "X") continue;
      const int64_t begun = event["ts"];
      rows[event["tid"]].push_back({begun, begun + event["dur"].get<int64_t>()});
    }
    EXPECT_THAT(names, testing::IsSupersetOf({"step", "completed", "paused"}));
    for (auto& [row, spans] : rows) {
      std::ranges::sort(spans);
      for (size_t i = 1; i < spans.size(); ++i) EXPECT_LE(spans[i - 1].second, spans[i].first);
    }
  }
  std::filesystem::remove_all(folder);
}

std::string LogOf(const RunProcess& run, const std::string& pod) {
  const std::string uid = run.Report()["uid"];
  return ReadFile(std::filesystem::path(run.checkpoints()) / uid / "logs" / (pod + ".log"));
}

TEST(Run, TrainsAScriptWithoutAFile) {
  const std::filesystem::path profiles =
      std::filesystem::path(testing::TempDir()) / fmt::format("grapevine_scripts_{}", getpid());
  RunProcess run({"--workers", "2", "--profile", profiles, "--", GRAPEVINE_IMITATED_SCRIPT, "a b",
                  "--set", "--"});
  ASSERT_EQ(run.Wait(), 0) << run.Output();
  const auto report = run.Report();
  EXPECT_EQ(report["job"], "imitated-script");
  EXPECT_EQ(report["state"], "Succeeded");
  EXPECT_EQ(report["accuracy"], 0.75);
  EXPECT_EQ(report["loss"], nullptr);
  EXPECT_EQ(report["members"]["joined"], 2);
  int saved = 0;
  for (const char* pod : {"imitated-script-0-0", "imitated-script-1-0"}) {
    const std::string log = LogOf(run, pod);
    EXPECT_THAT(log, HasSubstr("GRAPEVINE_WORKER=/")) << pod;
    EXPECT_THAT(log, HasSubstr("/grapevine-worker\n")) << pod;
    EXPECT_THAT(log, testing::ContainsRegex("OMP_NUM_THREADS=[1-9]")) << pod;
    EXPECT_THAT(log, HasSubstr((profiles / pod).string() + ".json")) << pod;
    EXPECT_THAT(log, HasSubstr("argument a b\nargument --set\nargument --\n")) << pod;
    saved += log.contains("saved") ? 1 : 0;
  }
  EXPECT_EQ(saved, 1) << "one script goes on after the end, and it is waited for";
  std::filesystem::remove_all(profiles);
}

TEST(Run, TrainsWorkerGroupsWithTheirOwnCommandsVariablesAndGpus) {
  const std::filesystem::path job =
      std::filesystem::path(testing::TempDir()) / fmt::format("grapevine_groups_{}.yaml", getpid());
  std::ofstream(job) << R"(
apiVersion: grapevine.dev/v1alpha1
kind: TrainingJob
metadata: {name: mixed}
spec:
  workers:
    replicas: 2
    minReplicas: 2
    template: {spec: {containers: [{command: [)" GRAPEVINE_IMITATED_SCRIPT R"(, small]}]}}
  workerGroups:
    - name: large
      template:
        spec:
          containers:
            - command: [)" GRAPEVINE_IMITATED_SCRIPT R"(, torchrun, --nproc-per-node=2]
              env: [{name: OMP_NUM_THREADS, value: "77"}]
)";
  setenv("CUDA_VISIBLE_DEVICES", "4,5,6,7", 1);
  RunProcess run({job});
  unsetenv("CUDA_VISIBLE_DEVICES");
  EXPECT_EQ(run.Wait(), 0) << run.Output();
  std::filesystem::remove(job);
  EXPECT_EQ(run.Report()["members"]["joined"], 3) << run.Output();
  EXPECT_THAT(LogOf(run, "mixed-large-0-0"), HasSubstr("OMP_NUM_THREADS=77\n"));
  EXPECT_THAT(LogOf(run, "mixed-large-0-0"), HasSubstr("DEVICES=4,5\nargument torchrun\n"));
  EXPECT_THAT(LogOf(run, "mixed-0-0"), HasSubstr("DEVICES=6\nargument small\n"));
  EXPECT_THAT(LogOf(run, "mixed-1-0"), HasSubstr("DEVICES=7\nargument small\n"));
}

// Starts a run with these variables added to the environment.
std::unique_ptr<RunProcess> StartWith(const std::map<std::string, std::string>& variables,
                                      std::vector<std::string> arguments) {
  for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
  auto run = std::make_unique<RunProcess>(std::move(arguments));
  for (const auto& [name, value] : variables) unsetenv(name.c_str());
  return run;
}

// The names in `folder`, once it has `count` files or a minute has passed.
std::set<std::string> AwaitFiles(const std::string& folder, size_t count) {
  std::set<std::string> names;
  for (int i = 0; i < 3000 && names.size() < count; ++i) {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    for (const auto& file : std::filesystem::directory_iterator(folder)) {
      names.insert(file.path().filename());
    }
  }
  return names;
}

// All tasks but the first are a `grapevine join`.
TEST(Run, TasksOfSlurmStartAsManyWorkersAsTheyHaveGpusFor) {
  const TemporaryFolder home;
  const TemporaryFolder seen;
  const auto task = [&](const char* rank, const char* gpus, std::vector<std::string> options) {
    options.insert(options.end(),
                   {"--listen", "127.0.0.1:0", "--", "sh", "-c",
                    "touch " + seen.path() + "/$CUDA_VISIBLE_DEVICES; exec sleep 600"});
    return StartWith({{"HOME", home.path()},
                      {"SLURM_JOB_ID", "7"},
                      {"SLURM_STEP_NUM_TASKS", "4"},
                      {"SLURM_PROCID", rank},
                      {"CUDA_VISIBLE_DEVICES", gpus}},
                     options);
  };
  const auto first = task("0", "0,1,2,3,4", {"--gpus-per-worker", "2"});
  const auto as_the_first = task("1", "10,11,12,13", {});
  const auto with_another_number = task("2", "20,21,22", {"--gpus-per-worker", "3"});
  const auto with_too_few = task("3", "30", {"--gpus-per-worker", "2"});
  EXPECT_THAT(AwaitFiles(seen.path(), 5),
              testing::ElementsAre("0,1", "10,11", "12,13", "2,3", "20,21,22"))
      << first->Output();
  EXPECT_THAT(with_another_number->Output(), HasSubstr("with 1 worker\n"));
  EXPECT_EQ(with_too_few->Wait(), 2);
  EXPECT_THAT(with_too_few->Output(),
              HasSubstr("--gpus-per-worker 2: CUDA_VISIBLE_DEVICES=30 selects only 1 GPU"));
}

TEST(Run, GpusPerWorkerNeedsGpusFromSlurm) {
  const auto run = StartWith({{"SLURM_JOB_ID", "7"}}, {"--gpus-per-worker", "1", "--", "true"});
  EXPECT_EQ(run->Wait(), 2);
  EXPECT_THAT(run->Output(), HasSubstr("--gpus-per-worker 1: Slurm has allocated no GPU"));
}

TEST(Run, OneWorkerAloneTrainsToo) {
  RunProcess run(Digits(1, 2));
  ASSERT_EQ(run.Wait(), 0) << run.Output();
  EXPECT_EQ(run.Report()["exchanges"]["completed"], 0);
}

// From the variable that the operator sets to what the job's user is told.
TEST(Run, FailsIfItsWorkersCannotUseTheGpuTheyRequest) {
  setenv("GRAPEVINE_GPU", "nvidia.com/gpu", 1);
  setenv("CUDA_VISIBLE_DEVICES", "", 1);
  RunProcess run(Digits(1, 4));
  unsetenv("GRAPEVINE_GPU");
  unsetenv("CUDA_VISIBLE_DEVICES");
  ASSERT_EQ(run.Wait(), 2) << run.Output();
  EXPECT_THAT(run.Report()["message"].get<std::string>(),
              HasSubstr("the worker cannot use the GPU that it has by nvidia.com/gpu: "));
}

TEST(Run, AClaimThatHasBroughtNoGpuIsForAnotherDevice) {
  if (std::filesystem::exists("/dev/nvidiactl")) GTEST_SKIP() << "this has a GPU";
  setenv("GRAPEVINE_GPU", "a claim", 1);
  RunProcess run(Digits(1, 2));
  unsetenv("GRAPEVINE_GPU");
  EXPECT_EQ(run.Wait(), 0) << run.Output();
}

TEST(Run, EndsThoughItsJobAsksToBeClearedAway) {
  RunProcess run(Digits(1, 2) + std::vector<std::string>{"--set", "ttlSecondsAfterFinished=0"});
  ASSERT_EQ(run.Wait(), 0) << run.Output();
  EXPECT_EQ(run.Report()["state"], "Succeeded");
}

TEST(Run, GoesOnWhileWorkersJoinDieAndStandStill) {
  const std::pair<std::string, int> runs[] = {
      {"ADPSGD", 800}, {"APSGD", 300}, {"DPSGD", 150}, {"AllReduce", 150}};
  for (const auto& [algorithm, epochs] : runs) {
    SCOPED_TRACE(algorithm);
    const int data_epochs = ShortTests() ? 150 : epochs;
    RunProcess run(
        Digits(3, data_epochs) +
        std::vector<std::string>{"--set", "algorithm=" + algorithm, "--events",
                                 "10%:scale=4,30%:kill=1,40%:slow=1x5,50%:pause=1x1,70%:scale=3"});
    ASSERT_EQ(run.Wait(), 0) << run.Output();
    const auto report = run.Report();
    EXPECT_EQ(report["state"], "Succeeded");
    EXPECT_EQ(report["samples"], 1437 * data_epochs) << "each counts once";
    EXPECT_GE(report["members"]["lost"], 1);
    EXPECT_GE(report["members"]["joined"], 5);
    ASSERT_EQ(report["events"].size(), 5u);
    for (const auto& event : report["events"]) EXPECT_EQ(event["fired"], true) << event;
    EXPECT_TRUE(report["events"][1]["noticed_after"].is_number());
    EXPECT_TRUE(report["events"][1]["published_after"].is_number());
  }
}

TEST(Run, SaysWhenTrainingRestartsFromTheBeginningAndInItsLastLines) {
  RunProcess run(Digits(1, 2000) + std::vector<std::string>{"--set", "checkpoint.everySeconds=3600",
                                                            "--events", "1%:kill=1"});
  const std::string message = "warning: training started again from the beginning";
  ASSERT_TRUE(run.WaitForOutput(message)) << run.Output();
  run.Signal(SIGINT);
  run.Wait();
  const std::string output = run.Output();
  EXPECT_GT(output.find(message), output.find(" lost: ")) << output;
  EXPECT_EQ(output.find(message, output.find(message) + 1), output.rfind(message)) << output;
  EXPECT_GT(output.rfind(message), output.find("digits Stopped")) << output;
}

TEST(Run, AnEventThatNeverCameDueIsListedAndMakesExitOne) {
  RunProcess run(Digits(1, 1) + std::vector<std::string>{"--events", "9999s:kill=1"});
  EXPECT_EQ(run.Wait(), 1) << run.Output();
  EXPECT_EQ(run.Report()["state"], "Succeeded");
  EXPECT_EQ(run.Report()["events"][0]["fired"], false);
}

TEST(Run, InterruptOnceStopsInOrderAndResumeGoesOn) {
  const int epochs = ShortTests() ? 200 : 400;
  RunProcess run(Digits(2, epochs));
  ASSERT_TRUE(run.WaitForOutput("at data epoch")) << run.Output();
  run.Signal(SIGINT);
  ASSERT_EQ(run.Wait(), 130) << run.Output();
  const auto report = run.Report();
  EXPECT_EQ(report["state"], "Stopped");
  const std::string checkpoint = report["final_checkpoint"];
  ASSERT_TRUE(std::filesystem::exists(checkpoint)) << run.Output();
  EXPECT_TRUE(run.Workers().empty());

  RunProcess rest(Digits(2, epochs) +
                  std::vector<std::string>{"--resume", report["uid"], "--set",
                                           "checkpoint.path=" + run.checkpoints()});
  ASSERT_EQ(rest.Wait(), 0) << rest.Output();
  const auto whole = rest.Report();
  EXPECT_EQ(whole["state"], "Succeeded");
  EXPECT_EQ(whole["uid"], report["uid"]);
  EXPECT_EQ(whole["samples"], 1437 * epochs);
  int64_t trained = 0;
  for (const auto& member : whole["per_member"]) trained += member["samples"].get<int64_t>();
  EXPECT_GE(trained, 1437 * epochs - report["samples"].get<int64_t>());
  EXPECT_LT(trained, 1437 * epochs);
}

TEST(Run, AnotherModelCannotGoOnFromACheckpoint) {
  RunProcess run(Digits(1, 1));
  ASSERT_EQ(run.Wait(), 0) << run.Output();
  RunProcess rest(Digits(1, 2) + std::vector<std::string>{"--resume", run.Report()["uid"], "--set",
                                                          "checkpoint.path=" + run.checkpoints(),
                                                          "--set",
                                                          "training.dataset.name=synthetic",
                                                          "--set", "training.dataset.classes=5"});
  EXPECT_EQ(rest.Wait(), 2) << rest.Output();
  EXPECT_EQ(rest.Report()["state"], "Failed");
  EXPECT_THAT(rest.Output(), HasSubstr("layout hash"));
}

TEST(Run, WithoutACheckpointThereIsNothingToResume) {
  RunProcess run(Digits(2, 100000));
  ASSERT_TRUE(run.WaitForOutput("members")) << run.Output();
  run.Signal(SIGKILL);
  run.Wait();
  const std::filesystem::directory_iterator runs(run.checkpoints());
  ASSERT_NE(runs, std::filesystem::directory_iterator());
  const std::string uid = runs->path().filename();
  RunProcess rest(
      Digits(2, 100000) +
      std::vector<std::string>{"--resume", uid, "--set", "checkpoint.path=" + run.checkpoints()});
  EXPECT_EQ(rest.Wait(), 2) << rest.Output();
  EXPECT_THAT(rest.Output(), testing::ContainsRegex("--resume must be .*, got " + uid));
}

TEST(Run, EveryWorkerThatWasPausedComesBack) {
  RunProcess run(Digits(4, 100000));
  ASSERT_TRUE(run.WaitForOutput(" joined: ", 4)) << run.Output();
  std::vector<pid_t> paused = run.Workers();
  paused.resize(3);
  for (const pid_t worker : paused) kill(worker, SIGSTOP);
  EXPECT_TRUE(run.WaitForOutput(" lost: ", 3)) << run.Output();
  for (const pid_t worker : paused) kill(worker, SIGCONT);
  EXPECT_TRUE(run.WaitForOutput("member 7")) << run.Output();
  run.Signal(SIGINT);
  EXPECT_EQ(run.Wait(), 130) << run.Output();
  EXPECT_EQ(run.Report()["members"]["lost"], 3);
}

// Started by a program that ignores a signal, which exec hands on.
class IgnoredSignal {
 public:
  explicit IgnoredSignal(int number) : number_(number) { signal(number, SIG_IGN); }
  ~IgnoredSignal() { signal(number_, SIG_DFL); }

 private:
  const int number_;
};

TEST(Run, SeesItsWorkersEndThoughItsStarterIgnoresSuchNews) {
  std::optional<IgnoredSignal> ignored(SIGCHLD);
  RunProcess run(Digits(2, 2));
  ignored.reset();
  EXPECT_EQ(run.Wait(), 0) << run.Output();
}

TEST(Run, SurvivesItsTerminalUnderNohup) {
  std::optional<IgnoredSignal> ignored(SIGHUP);
  RunProcess run(Digits(2, 150));
  ignored.reset();
  ASSERT_TRUE(run.WaitForOutput("joined")) << run.Output();
  run.Signal(SIGHUP);
  EXPECT_EQ(run.Wait(), 0) << run.Output();
  EXPECT_EQ(run.Report()["state"], "Succeeded");
}

// What a shell does with `command &`: a group of its own that is not the terminal's foreground one.
// Ends as the command does, or with 99 when it stands still.
[[noreturn]] void RunInBackground(char* const* command) {
  const pid_t job = fork();
  if (job == 0) {
    setpgid(0, 0);
    setenv("TERM", "xterm", 1);
    execv(command[0], command);
    _exit(127);
  }
  int status = 0;
  waitpid(job, &status, WUNTRACED);
  if (WIFSTOPPED(status)) kill(-job, SIGKILL);
  _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 99);
}

TEST(Run, PrintsLinesInTheBackgroundOfATerminal) {
  const std::string folder =
      fmt::format("{}/grapevine_background_{}", testing::TempDir(), getpid());
  std::vector<std::string> words{GRAPEVINE_BINARY, "run"};
  words = words + Digits(1, 2) + std::vector<std::string>{"--set", "checkpoint.path=" + folder};
  std::vector<char*> command;
  command.reserve(words.size());
  for (std::string& word : words) command.push_back(word.data());
  command.push_back(nullptr);
  int terminal = -1;
  const pid_t shell = forkpty(&terminal, nullptr, nullptr, nullptr);
  if (shell == 0) RunInBackground(command.data());
  std::string output;
  char piece[4096];
  for (ssize_t got; (got = read(terminal, piece, sizeof(piece))) > 0;) output.append(piece, got);
  int status = 0;
  waitpid(shell, &status, 0);
  close(terminal);
  std::filesystem::remove_all(folder);
  EXPECT_EQ(WEXITSTATUS(status), 0) << output;
  EXPECT_THAT(output, HasSubstr("digits Succeeded"));
  EXPECT_THAT(output, testing::Not(HasSubstr("\x1b"))) << "a screen";
}

TEST(Programs, SayTheirVersion) {
  for (const std::string program : {"grapevine", "grapevine-worker"}) {
    const std::filesystem::path path =
        std::filesystem::path(GRAPEVINE_BINARY).replace_filename(program);
    FILE* const output = popen((path.string() + " --version").c_str(), "r");
    char line[100] = "";
    EXPECT_NE(fgets(line, sizeof(line), output), nullptr);
    EXPECT_EQ(pclose(output), 0);
    EXPECT_EQ(line, program + " " GRAPEVINE_VERSION "\n");
  }
}

TEST(Programs, RaiseTheirLimitOfOpenFiles) {
  rlimit given{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &given), 0);
  const rlimit low{.rlim_cur = given.rlim_max / 2, .rlim_max = given.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &low), 0);
  RunProcess run(Digits(1, 100000));
  setrlimit(RLIMIT_NOFILE, &given);
  ASSERT_TRUE(run.WaitForOutput("joined")) << run.Output();
  const pid_t worker = run.Workers().at(0);
  for (const pid_t program : {StateOf(worker).parent, worker}) {
    rlimit limit{};
    EXPECT_EQ(prlimit(program, RLIMIT_NOFILE, nullptr, &limit), 0);
    EXPECT_EQ(limit.rlim_cur, given.rlim_max);
  }
}

TEST(Run, LeavesNoWorkerBehindWhenItIsKilled) {
  RunProcess run(Digits(3, 100000));
  ASSERT_TRUE(run.WaitForWorkers(3)) << run.Output();
  const auto workers = run.Workers();
  run.Signal(SIGKILL);
  EXPECT_EQ(run.Wait(), 128 + SIGKILL);
  for (const pid_t worker : workers) {
    for (int i = 0; i < 3000 && IsAlive(worker); ++i) {
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    EXPECT_FALSE(IsAlive(worker));
  }
}

TEST(Run, ReplacesAWorkerThatWasKilledFromOutside) {
  RunProcess run(Digits(3, 100000));
  ASSERT_TRUE(run.WaitForOutput(" joined: ", 3)) << run.Output();
  kill(run.Workers().at(0), SIGKILL);
  EXPECT_TRUE(run.WaitForOutput("lost")) << run.Output();
  EXPECT_TRUE(run.WaitForOutput("member 4")) << run.Output();
  run.Signal(SIGINT);
  EXPECT_EQ(run.Wait(), 130);
  EXPECT_EQ(run.Report()["members"]["lost"], 1);
}

struct BadInput {
  const char* name;
  std::vector<std::string> arguments;
  std::vector<std::string> said;

  // Instead of the bytes, in the names of the tests.
  friend void PrintTo(const BadInput& input, std::ostream* out) { *out << input.name; }
};

class BadInputTest : public ::testing::TestWithParam<BadInput> {};

TEST_P(BadInputTest, ExitsWithTwoAndNamesTheCause) {
  RunProcess run(GetParam().arguments);
  EXPECT_EQ(run.Wait(), 2) << run.Output();
  for (const std::string& text : GetParam().said) EXPECT_THAT(run.Output(), HasSubstr(text));
}

INSTANTIATE_TEST_SUITE_P(
    Run, BadInputTest,
    ::testing::Values(
        BadInput{"FieldsOfEveryKind",
                 Digits(2, 3) + std::vector<std::string>{"--set", "training.batchSize=0", "--set",
                                                         "training.speed=9", "--set",
                                                         "exchange.encoding=Float8"},
                 {"spec.training.batchSize", "spec.training.speed", "spec.exchange.encoding"}},
        BadInput{"Events",
                 Digits(2, 3) + std::vector<std::string>{"--events", "50%:dance=1"},
                 {"--events", "50%:dance=1", "WHEN:kill=N"}},
        BadInput{"ScaleOutOfBounds",
                 Digits(2, 3) + std::vector<std::string>{"--events", "50%:scale=999"},
                 {"--events", "scale=999", "maxReplicas"}},
        BadInput{"UnknownRunToResume",
                 Digits(1, 1) + std::vector<std::string>{"--resume", "no-such-uid"},
                 {"--resume must be", "checkpoints", "got no-such-uid"}},
        BadInput{"ReportInNoFolder",
                 Digits(1, 1) + std::vector<std::string>{"--report", "/nonexistent/report.json"},
                 {"--report: cannot write /nonexistent/report.json", "No such file or directory"}},
        BadInput{"ProfilesInNoFolder",
                 Digits(1, 1) + std::vector<std::string>{"--profile", "/proc/none"},
                 {"--profile must be", "got /proc/none", "No such file or directory"}},
        BadInput{
            "NoGpusPerWorker", {"--gpus-per-worker", "0", "--", "true"}, {"--gpus-per-worker"}},
        BadInput{"SeveralGpusForAModel",
                 Digits(1, 1) + std::vector<std::string>{"--gpus-per-worker", "2"},
                 {"--gpus-per-worker 2", "built-in model"}},
        BadInput{"MoreGpusThanThereAre",
                 {"--gpus-per-worker", "999", "--", "true"},
                 {"--gpus-per-worker 999: ", " GPU"}},
        BadInput{"NothingToRun", {}, {"pass a job file", "-- python train.py"}},
        BadInput{"NoSuchProgram", {"--", "no-such-python", "train.py"}, {"no-such-python"}},
        BadInput{"ScriptBesideAModel",
                 Digits(1, 1) + std::vector<std::string>{"--", "python", "train.py"},
                 {"digits.yaml", "remove one of them"}},
        BadInput{"NoSuchFile", {"/nonexistent/job.yaml"}, {"/nonexistent/job.yaml"}},
        BadInput{"NoDataset",
                 {GRAPEVINE_SOURCE_DIR "/examples/mnist-lenet5.yaml", "--dataset-path",
                  "/nonexistent", "--workers", "1"},
                 {"/nonexistent", "--dataset-path DIR"}},
        BadInput{"PathThatIsNoText",
                 Digits(1, 1) + std::vector<std::string>{"--dataset-path", "/d\xff"},
                 {"spec.training.dataset.path", "UTF-8"}},
        BadInput{"MetricsNowhere",
                 Digits(1, 1) + std::vector<std::string>{"--metrics", "foo"},
                 {"--metrics must be HOST:PORT", "got foo"}},
        BadInput{"UnknownOption", Digits(1, 1) + std::vector<std::string>{"--dance"}, {"--dance"}}),
    [](const auto& found) { return found.param.name; });

TEST(Run, TellsOfASampleThatCouldNotBeRead) {
  const dataset::TestFolder folder;
  const std::vector<uint8_t> picture =
      dataset::EncodePng(std::vector<uint8_t>(3 * 8 * 8), {.height = 8, .width = 8});
  for (const char* name : {"train/a/1.png", "train/b/2.png", "train/b/3.png", "val/a/4.png"}) {
    folder.Write(name, picture);
  }
  folder.Write("train/a/cut.png", {picture.begin(), picture.begin() + 20});
  RunProcess run(Digits(1, 1) + std::vector<std::string>{"--dataset-path", folder.path(), "--set",
                                                         "training.dataset.name=imagenet", "--set",
                                                         "training.batchSize=2"});
  EXPECT_EQ(run.Wait(), 0) << run.Output();
  EXPECT_THAT(run.Report()["warning"],
              testing::AllOf(HasSubstr("could not be read"), HasSubstr("train/a/cut.png")));
}

TEST(Run, AMalformedDatasetIsBadInput) {
  const TemporaryFolder folder;
  for (const char* file : {"train-images-idx3-ubyte", "train-labels-idx1-ubyte",
                           "t10k-images-idx3-ubyte", "t10k-labels-idx1-ubyte"}) {
    folder.Write(file, "no images here");
  }
  RunProcess run({GRAPEVINE_SOURCE_DIR "/examples/mnist-lenet5.yaml", "--dataset-path",
                  folder.path(), "--workers", "2"});
  EXPECT_EQ(run.Wait(), 2) << run.Output();
  EXPECT_THAT(run.Output(), HasSubstr("train-images-idx3-ubyte"));
}

}  // namespace
}  // namespace grapevine::programs
