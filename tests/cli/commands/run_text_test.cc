#include "cli/commands/run_text.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::commands {
namespace {

using ::testing::HasSubstr;

TEST(RunText, TheTableHasTheMainFigureOfEachRun) {
  const std::vector<files::StoredRun> runs{
      {.folder = files::RunFolder("/c/aaaaaaaa-1"),
       .record = {.name = "first",
                  .command = {"python", "my train.py"},
                  .updated = "then",
                  .state = "Stopped",
                  .progress = 0.999,
                  .training_loss = 3.0,
                  .result = {{"bleu", 20}, {"loss", 0.25}}}},
      {.folder = files::RunFolder("/c/bbbbbbbb-2"), .record = {.state = "Unknown"}}};
  EXPECT_EQ(RunTable(runs),
            "NAME   ID        STATE    PROGRESS  RESULT     STARTED  COMMAND\n"
            "first  aaaaaaaa  Stopped  99%       loss 0.25  -        python 'my train.py'\n"
            "-      bbbbbbbb  Unknown  -         -          -        -\n");
  EXPECT_THAT(RunDetails(runs[0]), HasSubstr("result          loss 0.25\n"
                                             "                bleu 20\n"
                                             "                training loss 3\n"));
}

TEST(RunText, NoTextOfARunCanControlTheTerminal) {
  const std::string text = "\x1b[2J\r{}\x9b";
  const files::StoredRun run{.folder = files::RunFolder("/c/" + text),
                             .record = {.name = text,
                                        .command = {text},
                                        .job_file = text,
                                        .folder = text,
                                        .commit = text,
                                        .settings = {{"spec", {{text, text}}}},
                                        .host = text,
                                        .state = text,
                                        .message = text,
                                        .result = {{text, 1}},
                                        .warnings = {text}},
                             .problem = absl::DataLossError(text),
                             .checkpoints = {text}};
  for (const std::string& printed : {RunTable({run}), RunDetails(run)}) {
    EXPECT_EQ(printed.find_first_of("\x1b\r\x9b"), std::string::npos) << printed;
    EXPECT_THAT(printed, HasSubstr("\\x1b[2J\\x0d{}\\x9b"));
  }
}

}  // namespace
}  // namespace grapevine::commands
