#include "cli/local/process_kubelet.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "cli/local/api_server.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/controller/object_store.h"
#include "tests/cli/local/kubelet_fixture.h"
#include "tests/eventually.h"
#include "tests/process_state.h"
#include "tests/read_file.h"

namespace grapevine::local {
namespace {

using controller::kPods;
using controller::Request;
using controller::UidOf;
using nlohmann::json;
using ::testing::ElementsAre;

class ProcessKubeletTest : public KubeletFixture {
 protected:
  ProcessKubeletTest()
      : directory_(std::filesystem::temp_directory_path() /
                   ("kubelet-" + std::to_string(getpid()) + "-" +
                    ::testing::UnitTest::GetInstance()->current_test_info()->name())) {
    std::filesystem::create_directories(directory_);
    kubelet_.emplace(&server_, &clock_,
                     ProcessKubeletOptions{.log_directory = directory_.string()});
    kubelet_->Start();
  }
  ~ProcessKubeletTest() override {
    kubelet_.reset();
    std::filesystem::remove_all(directory_);
  }

  json Create(const std::string& name, const std::string& script) {
    const json container = {
        {"name", "worker"},
        {"command", {"sh", "-c", script}},
        {"env",
         {{{"name", "POD"}, {"valueFrom", {{"fieldRef", {{"fieldPath", "metadata.name"}}}}}}}}};
    const auto pod = server_.Create(
        kPods, {{"metadata", {{"name", name}, {"namespace", "default"}}},
                {"spec", {{"containers", {container}}, {"terminationGracePeriodSeconds", 600}}}});
    EXPECT_TRUE(pod.ok()) << pod.status();
    return pod.value_or(json::object());
  }

  json Get(const std::string& name) override {
    return server_.Get(kPods, "default", name).value_or(json());
  }
  // The log is there, with this in it, before anything is done to the process.
  void WaitForLog(const std::string& name, const std::string& text) {
    ASSERT_TRUE(Eventually([&] { return LogOf(name).contains(text); })) << text;
  }
  std::string LogOf(const std::string& name) { return ReadFile(directory_ / (name + ".log")); }

  const std::filesystem::path directory_;
  ApiServer server_;
  std::optional<ProcessKubelet> kubelet_;
};

TEST_F(ProcessKubeletTest, RunsAPodAndReportsItsEnd) {
  Create("good", "echo I am $POD");
  const json pod = WaitForPhase("good", "Succeeded");
  EXPECT_EQ(TerminatedOf(pod)["exitCode"], 0);
  EXPECT_EQ(pod["spec"]["nodeName"], "local");
  EXPECT_EQ(LogOf("good"), "I am good\n");
}

TEST_F(ProcessKubeletTest, ItsOwnerMayDoWhatAVolumeWouldHaveDone) {
  kubelet_.emplace(&server_, &clock_,
                   ProcessKubeletOptions{.log_directory = directory_.string(),
                                         .mount = [](const json& pod, Command& command) {
                                           const std::string name = pod.at("metadata").at("name");
                                           if (name == "none")
                                             return absl::NotFoundError("no such volume");
                                           command.environment.push_back("MOUNTED=" + name);
                                           return absl::OkStatus();
                                         }});
  kubelet_->Start();
  Create("good", "echo $MOUNTED");
  WaitForPhase("good", "Succeeded");
  EXPECT_EQ(LogOf("good"), "good\n");
  Create("none", "echo never");
  const json pod = WaitForPhase("none", "Failed");
  EXPECT_EQ(TerminatedOf(pod)["message"], "no such volume");
}

TEST_F(ProcessKubeletTest, ReportsExitCodesAndSignals) {
  Create("bad", "exit 3");
  EXPECT_EQ(TerminatedOf(WaitForPhase("bad", "Failed"))["exitCode"], 3);
  Create("shot", "kill -SEGV $$");
  EXPECT_EQ(TerminatedOf(WaitForPhase("shot", "Failed"))["signal"], SIGSEGV);
}

TEST_F(ProcessKubeletTest, ReportsAPodThatCannotStart) {
  ASSERT_TRUE(server_
                  .Create(kPods, {{"metadata", {{"name", "none"}}},
                                  {"spec", {{"containers", {{{"command", {"/no/such"}}}}}}}})
                  .ok());
  EXPECT_EQ(TerminatedOf(WaitForPhase("none", "Failed"))["reason"], "StartError");
  ASSERT_TRUE(server_.Create(kPods, {{"metadata", {{"name", "odd"}}}}).ok());
  EXPECT_EQ(TerminatedOf(WaitForPhase("odd", "Failed"))["reason"], "StartError");
}

TEST_F(ProcessKubeletTest, APodStartsWhateverHasBecomeOfTheLogFolder) {
  std::filesystem::remove_all(directory_);
  Create("deleted", "echo kept");
  WaitForPhase("deleted", "Succeeded");
  EXPECT_EQ(LogOf("deleted"), "kept\n");
  std::filesystem::remove_all(directory_);
  std::ofstream(directory_).put('\n');  // root could write to a read-only folder
  Create("unwritable", "seq 100000");
  WaitForPhase("unwritable", "Succeeded");
}

TEST_F(ProcessKubeletTest, PausesAllPodsAndContinuesThoseThatRan) {
  for (const char* name : {"runs", "paused"}) {
    Create(name, "echo started; exec sleep 600");
    WaitForPhase(name, "Running");
    WaitForLog(name, "started");
  }
  const pid_t runs = *kubelet_->PidOf({"default", "runs"});
  ASSERT_TRUE(kubelet_->Signal({"default", "paused"}, SIGSTOP).ok());
  kubelet_->PauseDuring(
      [&] { EXPECT_TRUE(Eventually([&] { return StateOf(runs).state == 'T'; })); });
  EXPECT_TRUE(Eventually([&] { return StateOf(runs).state != 'T'; }));
  const pid_t paused = *kubelet_->PidOf({"default", "paused"});
  EXPECT_TRUE(Eventually([&] { return StateOf(paused).state == 'T'; }));
}

TEST_F(ProcessKubeletTest, StartsAPodOnce) {
  const std::string script = "echo started; sleep 600";
  Create("once", script);
  json pod = WaitForPhase("once", "Running");
  WaitForLog("once", "started");
  for (int i = 0; i < 20; ++i) {
    pod = *server_.Get(kPods, "default", "once");
    pod["metadata"]["labels"]["round"] = std::to_string(i);
    ASSERT_TRUE(server_.Update(kPods, pod).ok());
  }
  ASSERT_TRUE(kubelet_->Signal({"default", "once"}, SIGKILL).ok());
  WaitForPhase("once", "Failed");
  EXPECT_EQ(LogOf("once"), "started\n");
}

TEST_F(ProcessKubeletTest, LeavesPodsToASchedulerWhereThereIsOne) {
  kubelet_.emplace(&server_, &clock_,
                   ProcessKubeletOptions{.binds = false, .log_directory = directory_.string()});
  kubelet_->Start();
  Create("a", "sleep 600");
  json bound = Create("b", "sleep 600");
  bound["spec"]["nodeName"] = "local";
  ASSERT_TRUE(server_.Update(kPods, bound).ok());
  WaitForPhase("b", "Running");  // it looks at them in this order
  EXPECT_THAT(kubelet_->Running(), ElementsAre(Request{"default", "b"}));
}

TEST_F(ProcessKubeletTest, TakesWhatIsItsOwnAlone) {
  ProcessKubelet other(&server_, &clock_,
                       {.name_space = "other", .node_name = "n", .log_directory = directory_});
  const auto create = [&](const char* name, const char* name_space, const char* node) {
    const json container = {{"name", "worker"}, {"command", {"sleep", "600"}}};
    ASSERT_TRUE(server_
                    .Create(kPods, {{"metadata", {{"name", name}, {"namespace", name_space}}},
                                    {"spec", {{"containers", {container}}, {"nodeName", node}}}})
                    .ok());
  };
  create("a", "other", "elsewhere");
  create("b", "other", "n");
  create("c", "default", "n");
  create("d", "default", "local");
  other.Start();
  WaitForPhase("d", "Running");
  ASSERT_TRUE(Eventually([&] { return !other.Running().empty(); }));
  EXPECT_THAT(other.Running(), ElementsAre(Request{"other", "b"}));
  EXPECT_THAT(kubelet_->Running(), ElementsAre(Request{"default", "d"}));
  // Nor does it end what others run.
  ASSERT_TRUE(server_.Delete(kPods, "default", "c", {}).ok());
  ASSERT_TRUE(server_.Delete(kPods, "default", "d", {}).ok());
  WaitUntilGone("d");
  EXPECT_TRUE(server_.Get(kPods, "default", "c").ok());
}

TEST_F(ProcessKubeletTest, DeletionAsksFirst) {
  Create("polite", "trap 'echo leaving; exit 0' TERM; echo ready; while :; do sleep 0.01; done");
  WaitForLog("polite", "ready");
  ASSERT_TRUE(server_.Delete(kPods, "default", "polite", {}).ok());
  WaitUntilGone("polite");
  EXPECT_EQ(LogOf("polite"), "ready\nleaving\n");
}

TEST_F(ProcessKubeletTest, DeletionKillsAfterTheGracePeriod) {
  Create("stubborn", "trap '' TERM; echo ready; while :; do sleep 0.01; done");
  WaitForLog("stubborn", "ready");
  ASSERT_TRUE(server_.Delete(kPods, "default", "stubborn", {.grace_period_seconds = 1}).ok());
  WaitUntilGone("stubborn");
  EXPECT_THAT(kubelet_->Running(), ElementsAre());
}

TEST_F(ProcessKubeletTest, ASecondDeletionMayShortenThePeriod) {
  Create("stubborn", "trap '' TERM; echo ready; while :; do sleep 0.01; done");
  WaitForLog("stubborn", "ready");
  ASSERT_TRUE(server_.Delete(kPods, "default", "stubborn", {}).ok());
  ASSERT_TRUE(server_.Delete(kPods, "default", "stubborn", {.grace_period_seconds = 1}).ok());
  WaitUntilGone("stubborn");
}

TEST_F(ProcessKubeletTest, DeletionReachesAStoppedProcess) {
  Create("stopped", "sleep 600");
  WaitForPhase("stopped", "Running");
  ASSERT_TRUE(kubelet_->Signal({"default", "stopped"}, SIGSTOP).ok());
  ASSERT_TRUE(server_.Delete(kPods, "default", "stopped", {}).ok());
  WaitUntilGone("stopped");
}

TEST_F(ProcessKubeletTest, ForcedDeletionKillsAndTheNameIsFree) {
  const json first = Create("again", "trap '' TERM; while :; do sleep 0.01; done");
  WaitForPhase("again", "Running");
  const std::optional<pid_t> pid = kubelet_->PidOf({"default", "again"});
  ASSERT_TRUE(pid);
  ASSERT_TRUE(server_.Delete(kPods, "default", "again", {.grace_period_seconds = 0}).ok());
  const json second = Create("again", "exit 0");
  const json pod = WaitForPhase("again", "Succeeded");
  EXPECT_EQ(UidOf(pod), UidOf(second));
  EXPECT_NE(UidOf(pod), UidOf(first));
  EXPECT_NE(kill(*pid, 0), 0);
}

TEST_F(ProcessKubeletTest, APodDeletedAtOnceLeavesNoProcess) {
  for (int i = 0; i < 30; ++i) {
    const std::string name = "brief-" + std::to_string(i);
    Create(name, "exec sleep 600");
    ASSERT_TRUE(server_.Delete(kPods, "default", name, {.grace_period_seconds = i % 2}).ok());
  }
  for (int i = 0; i < 30; ++i) WaitUntilGone("brief-" + std::to_string(i));
  EXPECT_TRUE(Eventually([&] { return kubelet_->Running().empty(); }));
}

TEST_F(ProcessKubeletTest, FindsAndSignalsWhatRuns) {
  EXPECT_EQ(kubelet_->Signal({"default", "a"}, SIGCONT).code(), absl::StatusCode::kNotFound);
  EXPECT_EQ(kubelet_->PidOf({"default", "a"}), std::nullopt);
  Create("a", "sleep 600");
  Create("b", "sleep 600");
  WaitForPhase("a", "Running");
  WaitForPhase("b", "Running");
  EXPECT_THAT(kubelet_->Running(), ElementsAre(Request{"default", "a"}, Request{"default", "b"}));
  ASSERT_TRUE(kubelet_->Signal({"default", "a"}, SIGKILL).ok());
  WaitForPhase("a", "Failed");
  EXPECT_THAT(kubelet_->Running(), ElementsAre(Request{"default", "b"}));
  EXPECT_EQ(kubelet_->Signal({"default", "a"}, SIGKILL).code(), absl::StatusCode::kNotFound);
}

TEST_F(ProcessKubeletTest, StopKillsEverything) {
  Create("a", "trap '' TERM; while :; do sleep 0.01; done");
  WaitForPhase("a", "Running");
  const std::optional<pid_t> pid = kubelet_->PidOf({"default", "a"});
  ASSERT_TRUE(pid);
  kubelet_->Stop();
  EXPECT_NE(kill(*pid, 0), 0);
  EXPECT_THAT(kubelet_->Running(), ElementsAre());
}

TEST_F(ProcessKubeletTest, RunningAndStoppedPodsDieWithTheKubeletsProcess) {
  for (const bool stopped : {false, true}) {
    const int log =
        open((directory_ / "host.log").c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    auto host = ChildProcess::Start(
        {.arguments = {KUBELET_HOST, directory_.string()}, .environment = {"PATH=/usr/bin:/bin"}},
        log);
    close(log);
    ASSERT_TRUE(host.ok()) << host.status();
    WaitForLog("host", "\n");
    const pid_t worker = std::stoi(LogOf("host"));
    ASSERT_TRUE(IsAlive(worker));
    if (stopped) kill(worker, SIGSTOP);
    kill(host->pid(), SIGKILL);  // only the host: the worker has its own process group
    std::optional<ExitStatus> exit;
    ASSERT_TRUE(Eventually([&] { return (exit = host->TryWait()).has_value(); }));
    EXPECT_EQ(exit->signal, SIGKILL);
    EXPECT_TRUE(Eventually([&] { return !IsAlive(worker); }));
  }
}

TEST_F(ProcessKubeletTest, ReportsMoreOfTheLogAfterAFailureOfTorchrun) {
  const auto message = [&](const std::string& name, const std::string& last) {
    const json container = {
        {"command", {"sh", "-c", "printf 'KeyError%3000s' " + last + "; exit 1"}},
        {"terminationMessagePolicy", "FallbackToLogsOnError"}};
    const json pod = {{"metadata", {{"name", name}, {"namespace", "default"}}},
                      {"spec", {{"containers", {container}}}}};
    EXPECT_TRUE(server_.Create(kPods, pod).ok());
    return TerminatedOf(WaitForPhase(name, "Failed")).value("message", "");
  };
  EXPECT_EQ(message("plain", "end").size(), 2048u);
  EXPECT_TRUE(message("ranks", "ChildFailedError").starts_with("KeyError"));
}

TEST_F(ProcessKubeletTest, ReportsTheEndWithoutALogThatCannotBeRead) {
  const std::string log = directory_ / "odd.log";
  Create("odd", "rm " + log + "; mkdir " + log + "; exit 3");
  EXPECT_EQ(TerminatedOf(WaitForPhase("odd", "Failed"))["exitCode"], 3);
}

}  // namespace
}  // namespace grapevine::local
