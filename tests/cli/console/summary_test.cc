#include "cli/console/summary.h"

#include <cmath>

#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::console {
namespace {

// Programs parse these lines.
TEST(Summary, HasTheReleasedPlainForm) {
  const TemporaryFolder folder;
  folder.Write("1.safetensors", "");
  files::Outcome outcome{.job = "digits",
                         .uid = "u1",
                         .result = files::JobResult::kStopped,
                         .message = "stopped",
                         .warning = "slow",
                         .seconds = 12.5,
                         .events = {{.what = "99%:kill=1"}}};
  outcome.stats.joined = 3;
  outcome.stats.lost = 1;
  outcome.stats.exchanges.completed = 40;
  outcome.stats.result =
      coordinator::Evaluation{.loss = 0.5, .accuracy = std::nan(""), .metrics = {{"f1", 0.75}}};
  outcome.stats.final_checkpoint = "1.safetensors";
  EXPECT_EQ(Summary(outcome, files::RunFolder(folder.path()), output::Style::kPlain),
            "digits Stopped: 12.5 s, 3 members joined, 0 left, 1 lost, 40 exchanges\n"
            "loss 0.5\n"
            "f1 0.75\n"
            "stopped\n"
            "warning: slow\n"
            "checkpoint 1.safetensors\n"
            "never fired: 99%:kill=1\n"
            "logs in " +
                folder.path() +
                "/logs\n"
                "--resume u1 continues from its checkpoint\n");
}

TEST(Summary, SaysWorkersOnATerminal) {
  files::Outcome outcome{
      .job = "digits", .algorithm = "AllReduce", .result = files::JobResult::kSucceeded};
  outcome.stats.joined = 2;
  outcome.stats.members.push_back({.averages = 7});
  outcome.stats.result = coordinator::Evaluation{.accuracy = 0.975};
  const files::RunFolder folder("none");
  EXPECT_EQ(Summary(outcome, folder, output::Style::kTerminal),
            "digits Succeeded: accuracy 97.50%, 0.0 s, 2 workers joined, 7 "
            "averages of all workers\nlogs in none/logs\n");
  EXPECT_EQ(Summary(outcome, folder, output::Style::kPlain),
            "digits Succeeded: accuracy 97.50%, 0.0 s, 2 members joined, 0 left, 0 lost, 7 "
            "averages of all members\nlogs in none/logs\n");
}

TEST(Summary, OnATerminalLeavesOutWhatIsUnknownOrNormal) {
  files::Outcome outcome{.job = "train", .message = "3 pods failed"};
  outcome.result = files::JobResult::kFailed;
  outcome.stats.joined = 3;
  outcome.stats.left = outcome.stats.lost = 1;
  EXPECT_EQ(Summary(outcome, files::RunFolder("none"), output::Style::kTerminal),
            "train Failed: 0.0 s, 3 workers joined, 1 lost, 0 exchanges\n3 workers failed\n"
            "logs in none/logs\n");
}

TEST(Summary, HasTheBytesSentInALineOfTheirOwn) {
  files::Outcome outcome{.job = "train", .result = files::JobResult::kSucceeded};
  const files::RunFolder folder("none");
  outcome.stats.bytes_sent = 12'340'000;
  EXPECT_EQ(Summary(outcome, folder, output::Style::kTerminal),
            "train Succeeded: 0.0 s\nworkers sent each other 12.3 MB through sockets\n"
            "logs in none/logs\n");
  outcome.stats.bytes_sent = 5'000'000'000'000;
  EXPECT_EQ(Summary(outcome, folder, output::Style::kPlain),
            "train Succeeded: 0.0 s, 0 members joined, 0 left, 0 lost, 0 "
            "exchanges\nworkers sent each other 5000.0 GB through sockets\nlogs in none/logs\n");
}

TEST(Summary, AWorkerCannotForgeALine) {
  files::Outcome outcome{.job = "train",
                         .result = files::JobResult::kFailed,
                         .message = "train Succeeded: \x1b[2J",
                         .warning = "a\ncheckpoint b"};
  outcome.stats.result = coordinator::Evaluation{
      .accuracy = 1,
      .metrics = {{"1.0s  left", 1}, {"checkpoint", 2}, {"top 5", 3}, {"x\r\xff", 4}}};
  EXPECT_EQ(Summary(outcome, files::RunFolder("none"), output::Style::kTerminal),
            "train Failed: accuracy 100.00%, 0.0 s\n"
            "\"1.0s  left\" 1\n"
            "\"checkpoint\" 2\n"
            "top 5 3\n"
            "x\\x0d\\xff 4\n"
            "\"train Succeeded: \\x1b[2J\"\n"
            "warning: a\\ncheckpoint b\n"
            "logs in none/logs\n");
}

}  // namespace
}  // namespace grapevine::console
