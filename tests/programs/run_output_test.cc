// What `grapevine run` and `grapevine join` show of their scripts' output.

#include <pty.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <sstream>
#include <string>
#include <vector>

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "tests/read_file.h"
#include "tests/temporary_folder.h"

namespace grapevine::programs {
namespace {

using ::testing::ContainsRegex;
using ::testing::HasSubstr;
using ::testing::Not;

int Count(const std::string& text, const std::string& part) {
  int count = 0;
  for (size_t at = text.find(part); at != text.npos; at = text.find(part, at + 1)) ++count;
  return count;
}

class RunOutput : public ::testing::Test {
 protected:
  RunOutput() {
    folder_.Write("fail", R"(echo HELLO
printf 'Traceback (most recent call last):\n  File "a.py", line 1, in look_up\nKeyError\n' >&2
exit 1)");
  }

  // Runs a shell's command on a terminal, and returns what that has received.
  std::string Shell(const std::string& command, int expected_status) const {
    const std::string line =
        fmt::format("cd {}; export HOME=$PWD TERM=xterm; grapevine={}; script={}; {}",
                    folder_.path(), GRAPEVINE_BINARY, GRAPEVINE_IMITATED_SCRIPT, command);
    int terminal = -1;
    const pid_t shell = forkpty(&terminal, nullptr, nullptr, nullptr);
    if (shell == 0) {
      execlp("bash", "bash", "-o", "pipefail", "-c", line.c_str(), nullptr);
      _exit(127);
    }
    std::string output;
    char piece[4096];
    for (ssize_t got; (got = read(terminal, piece, sizeof piece)) > 0;) output.append(piece, got);
    int status = 0;
    waitpid(shell, &status, 0);
    close(terminal);
    EXPECT_EQ(WEXITSTATUS(status), expected_status) << output << File("out") << File("err");
    return output;
  }

  std::string File(const std::string& name) const { return ReadFile(folder_.path() + "/" + name); }

  const TemporaryFolder folder_;
};

TEST_F(RunOutput, WithoutATerminalTheChiefsOutputGoesToStandardError) {
  Shell("$grapevine run --workers 2 -- $script x >out 2>err", 0);
  EXPECT_EQ(Count(File("err"), "argument x\n"), 1) << File("err");
  EXPECT_THAT(File("err"), testing::EndsWith("\nsaved\n"));
  EXPECT_THAT(File("out"), Not(HasSubstr("argument")));
  EXPECT_THAT(File("out"), HasSubstr(" members joined, "));
}

TEST_F(RunOutput, OnlyATerminalGetsTheTokenOfTheWebUi) {
  EXPECT_THAT(Shell("$grapevine run -- sh fail", 1),
              ContainsRegex("web UI at http://[^ ]*/#token="));
  Shell("$grapevine run -- sh fail >out 2>&1; ! grep -r '#token=' out checkpoints", 0);
  EXPECT_THAT(File("out"), HasSubstr("/web-ui.key\n"));
}

TEST_F(RunOutput, TheOptionChoosesAllWorkersOrNone) {
  Shell("$grapevine run --workers 2 --output all -- sh fail >out 2>err", 1);
  EXPECT_THAT(File("err"), HasSubstr("[sh-0-0] HELLO\n"));
  EXPECT_THAT(File("err"), HasSubstr("[sh-1-0] HELLO\n"));
  Shell("$grapevine run --workers 2 --output none -- sh fail >out 2>err", 1);
  EXPECT_THAT(File("err"), Not(HasSubstr("HELLO")));
}

TEST_F(RunOutput, WithAJsonLogStandardErrorHasOnlyJson) {
  folder_.Write("odd", R"(printf '"a" \377\n'; exec sh fail)");
  Shell("$grapevine run --log-format json -- sh odd >out 2>err", 1);
  Shell("$grapevine run --log-format json missing.yaml >out 2>>err", 2);
  Shell("$grapevine join --log-format json >out 2>>err", 1);
  std::vector<std::string> records;
  std::istringstream lines(File("err"));
  for (std::string line; std::getline(lines, line);) {
    ASSERT_TRUE(nlohmann::json::accept(line)) << line;
    const auto record = nlohmann::json::parse(line);
    EXPECT_TRUE(record.contains("time")) << line;
    records.push_back(record.value("level", "") + " " + record.value("message", ""));
  }
  for (const char* expected :
       {"^info \"a\" ", "^info KeyError$", "^error .*missing.yaml", "^error .*found no head"}) {
    EXPECT_THAT(records, testing::Contains(ContainsRegex(expected)));
  }
}

TEST_F(RunOutput, OnATerminalTheScriptHasOneTooAndTheStatusIsBelowItsOutput) {
  const std::string output = Shell(
      "$grapevine run --workers 2 -- sh -c \"test -t 2 && echo TERMINAL; exec $script\" && "
      "cat checkpoints/*/logs/sh-?-0.log >logs && stty -a >settings",
      0);
  EXPECT_THAT(output, HasSubstr("\r\x1b[J"));
  EXPECT_THAT(output, HasSubstr("saved\r\n"));
  EXPECT_THAT(output, HasSubstr("q stop"));
  for (const char* word : {" left: ", " left, ", " pod", "unknown"}) {
    EXPECT_THAT(output, Not(HasSubstr(word)));
  }
  EXPECT_EQ(Count(File("logs"), "TERMINAL\n"), 2);
  EXPECT_THAT(File("settings"), HasSubstr(" echo "));
}

TEST_F(RunOutput, IfAllScriptsFailAtTheStartTheErrorIsShownOnceAndTheRunEnds) {
  Shell("$grapevine run --workers 2 -- sh fail >out 2>err", 1);
  EXPECT_EQ(Count(File("err"), "HELLO"), 1) << File("err");
  EXPECT_EQ(Count(File("err"), "in look_up"), 1) << File("err");
  EXPECT_THAT(File("out"), ContainsRegex("\nall scripts failed before any .*: KeyError\n"));
}

TEST_F(RunOutput, AScriptThatFailsOnceAtTheStartGetsASecondTry) {
  folder_.Write("flaky", "mkdir tried && exec sh fail; sleep 1; exec $1");
  Shell("$grapevine run -- sh flaky $script >out 2>err", 0);
  EXPECT_EQ(Count(File("err"), "in look_up"), 1) << File("err");
}

TEST_F(RunOutput, AJobThatSetsMaxRestartsRestartsItsScripts) {
  Shell("$grapevine run --set failurePolicy.maxRestarts=1 -- sh fail >out 2>err", 1);
  EXPECT_THAT(File("out"), HasSubstr("2 pods failed, maxRestarts is 1"));
  EXPECT_EQ(Count(File("err"), "in look_up"), 1) << File("err");
}

TEST_F(RunOutput, OneScriptThatFailsAtTheStartDoesNotEndTheRun) {
  Shell(
      "$grapevine run --workers 2 -- sh -c \"test \\$GRAPEVINE_POD = sh-1-0 && exec sh fail; "
      "exec $script\" >out 2>err",
      0);
  EXPECT_EQ(Count(File("err"), "in look_up"), 1) << File("err");
}

TEST_F(RunOutput, TheLastPrintOfAKilledScriptIsNotItsCause) {
  Shell("$grapevine run -- sh -c 'echo step 7; kill -9 $$' >out 2>err", 1);
  EXPECT_THAT(File("out"), HasSubstr("exit code 137 (SIGKILL)\n"));
  EXPECT_THAT(File("out"), Not(HasSubstr("step 7")));
}

TEST_F(RunOutput, AClosedStandardErrorDoesNotEndTheRun) {
  Shell("$grapevine run -- $script 2>&1 >out | true", 0);
  Shell("$grapevine run -- $script >out 2>&-", 0);
}

TEST_F(RunOutput, AClosedStandardOutputDoesNotEndTheRun) {
  Shell("$grapevine run --report report -- $script 2>err | true", 0);
  EXPECT_THAT(File("report"), HasSubstr("Succeeded"));
}

TEST_F(RunOutput, ALogThatCannotBeWrittenDoesNotEndTheScript) {
  Shell(
      "ulimit -f 64; $grapevine run --output none -- sh -ec \"seq 100000; exec $script\" >out "
      "2>err",
      0);
  EXPECT_EQ(Count(File("err"), "the worker keeps running, and its output is dropped"), 1);
}

TEST_F(RunOutput, ANodeWaitsForAHeadThatHasNotStarted) {
  Shell(
      "$grapevine join --wait >node_out 2>&1 & "
      "until grep -qs 'waiting for the run' node_out; do kill -0 $! || exit; sleep 0.1; done; "
      "$grapevine run --workers 0 --listen 127.0.0.1:0 --set failurePolicy.maxRestarts=0 "
      "--set script.worldSize=1 -- sh fail >out 2>err; wait $!",
      1);
  EXPECT_THAT(File("node_out"), HasSubstr("joined sh at 127.0.0.1:"));
}

TEST_F(RunOutput, ANodeShowsTheOutputOfItsOwnWorkers) {
  Shell(
      "$grapevine run --workers 0 --listen 127.0.0.1:0 --set failurePolicy.maxRestarts=0 "
      "--set script.worldSize=2 -- sh fail >out 2>err & "
      "until grep -qs 'to add a machine' out; do kill -0 $! || exit; sleep 0.1; done; "
      "$grapevine join --workers 2 >node_out 2>node_err; wait $!",
      1);
  EXPECT_EQ(Count(File("node_err"), "in look_up"), 1) << File("node_err");
  EXPECT_THAT(File("node_out") + File("err"), Not(HasSubstr("in look_up")));
}

TEST_F(RunOutput, AForgottenSeparatorGetsAHint) {
  EXPECT_THAT(Shell("$grapevine run --workers 2 python train.py --lr 1", 2),
              HasSubstr("put -- before its command"));
}

}  // namespace
}  // namespace grapevine::programs
