#include "cli/output/script_output.h"

#include <fstream>

#include "cli/output/script_error.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/temporary_folder.h"

namespace grapevine::output {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::string Traceback(const std::string& exception, const std::string& prefix = "") {
  return prefix + "Traceback (most recent call last):\n" + prefix + "  File \"a.py\", line 3\n" +
         prefix + exception + "\n";
}

// The workers a and b have started.
class ScriptOutputTest : public ::testing::Test {
 protected:
  explicit ScriptOutputTest(OutputMode mode = OutputMode::kChief) : output_(mode) {
    Write("a", "of the run before --resume\n");
    for (const char* pod : {"a", "b"}) output_.OnStart(pod, LogOf(pod));
  }

  std::string LogOf(const std::string& pod) const { return folder_.path() + "/" + pod; }
  void Write(const std::string& pod, const std::string& text) const {
    std::ofstream(LogOf(pod), std::ios::app) << text;
  }
  void Fail(const std::string& pod, const std::string& text) {
    Write(pod, text);
    output_.OnExit(pod, /*has_error=*/true);
  }
  std::string HeadingOf(const std::string& pod) const {
    return "grapevine: worker " + pod + " has failed; the end of " + LogOf(pod) + ":\n";
  }
  // What the next few calls of Poll show.
  std::string Shown(const std::string& chief = "") {
    std::string text;
    for (int i = 0; i < 3; ++i) {
      for (const std::string& line : output_.Poll(chief, now_ += 100ms)) text += line + "\n";
    }
    return text;
  }

  const TemporaryFolder folder_;
  ScriptOutput output_;
  Time now_{1000s};
};

TEST_F(ScriptOutputTest, ShowsOneWorkerAndThenWhatIsNewOfTheChief) {
  Write("a", "loading\n");
  Write("b", "loading\ntraining\n");
  EXPECT_EQ(Shown(), "loading\n");
  EXPECT_EQ(Shown("b"), "training\n");
  Write("a", "not the chief\n");
  Write("b", "loading\n\r 10%");
  EXPECT_EQ(Shown("b"), "loading\n");
  EXPECT_THAT(output_.Unfinished(), ElementsAre(" 10%"));
  EXPECT_THAT(output_.Finish("b", now_), ElementsAre(" 10%"));
}

TEST_F(ScriptOutputTest, ShowsOnlyTheRecentLinesOfASuccessor) {
  Write("b", "old\n");
  EXPECT_EQ(Shown("a"), "");
  now_ += 60s;
  Write("a", "last words");
  output_.OnExit("a", /*has_error=*/false);
  Write("b", "saved\n");
  output_.OnExit("b", /*has_error=*/false);
  EXPECT_EQ(Shown("b"),
            "last words\ngrapevine: the output is now that of b, the new chief\nsaved\n");
}

TEST_F(ScriptOutputTest, ShowsTheLastLinesOfAChiefThatLeavesBeforeItExits) {
  Shown("a");
  Write("a", "step 7\n" + Traceback("KeyError"));
  EXPECT_THAT(Shown("b"), testing::StartsWith("step 7\n" + Traceback("KeyError")));
  Fail("a", "");
  EXPECT_EQ(Shown("b"), "");
}

TEST_F(ScriptOutputTest, SaysOnceThatTheChiefIsOnAnotherNode) {
  EXPECT_EQ(Shown("z"), "grapevine: the chief is z, whose output is shown on its own node\n");
  Write("a", "not the chief\n");
  EXPECT_EQ(Shown("z"), "");
}

TEST_F(ScriptOutputTest, LeavesOutTheSidecarsLinesWhereverTheyAre) {
  Write("a", "step 12026-05-01T12:00");
  output_.Poll("a", now_);
  Write("a", ":00.123Z info  ready job=default/a member=1\n0\n2026-05-01T12:00:00.123Z own\nat 2");
  EXPECT_EQ(Shown("a"), "step 10\n2026-05-01T12:00:00.123Z own\n");
  EXPECT_THAT(output_.Unfinished(), ElementsAre("at 2"));
}

TEST_F(ScriptOutputTest, SkipsAFloodAndSaysSo) {
  Write("a", std::string(5 << 20, '\n') + "end\n");
  const std::string shown = Shown("a");
  EXPECT_THAT(shown.substr(0, 200), HasSubstr("bytes of output, which are in " + LogOf("a")));
  EXPECT_TRUE(shown.ends_with("\nend\n"));
  EXPECT_LT(shown.size(), 1u << 20);
}

TEST_F(ScriptOutputTest, ShowsTheSameErrorOnceIfTheShownWorkerIsFirst) {
  Write("a", "hello\n" + Traceback("KeyError: 1"));
  EXPECT_EQ(Shown(), "hello\n" + Traceback("KeyError: 1"));
  Fail("b", "hello\n" + Traceback("KeyError: 2"));
  EXPECT_EQ(Shown(), "");
  Fail("a", "");
  output_.OnStart("c", LogOf("c"));
  EXPECT_EQ(Shown(), "");
  Fail("c", "hello\n" + Traceback("KeyError: 3"));
  EXPECT_EQ(Shown(), "");
}

TEST_F(ScriptOutputTest, ShowsTheSameErrorOnceIfAnotherWorkerIsFirst) {
  Fail("b", "hello\n" + Traceback("KeyError"));
  EXPECT_EQ(Shown(), HeadingOf("b") + Traceback("KeyError"));
  Write("a", "hello\n" + Traceback("KeyError"));
  EXPECT_EQ(Shown(), "hello\n");
  Fail("a", "");
  EXPECT_EQ(Shown(), "");
}

TEST_F(ScriptOutputTest, ShowsAnotherErrorWhole) {
  Fail("a", Traceback("KeyError"));
  EXPECT_EQ(Shown(), Traceback("KeyError"));
  Fail("b", Traceback("OSError"));
  EXPECT_EQ(Shown(), Traceback("OSError"));
}

TEST_F(ScriptOutputTest, ATracebackThatTheChiefSurvivesIsOnlyDelayed) {
  Fail("b", Traceback("KeyError"));
  Shown("a");
  Write("a", Traceback("OSError") + "trying again\n");
  EXPECT_EQ(Shown("a"), "");
  now_ += 60s;
  EXPECT_EQ(Shown("a"), Traceback("OSError") + "trying again\n");
}

TEST_F(ScriptOutputTest, AnErrorIncludesItsCauses) {
  const std::string error =
      Traceback("KeyError") +
      "\nDuring handling of the above exception, another exception occurred:\n\n" +
      Traceback("OSError");
  Fail("b", Traceback("Handled") + "step 1\n" + error);
  EXPECT_EQ(Shown("a"), HeadingOf("b") + error);
}

TEST_F(ScriptOutputTest, UnderTorchrunTheErrorIsThatOfTheRank) {
  const auto error = [](const std::string& exception, const std::string& rank) {
    return Traceback(exception, rank) + "E0101 failed\n" + Traceback("errors.ChildFailedError: ");
  };
  Fail("b", "step 1\n" + error("KeyError", "[rank0]: "));
  EXPECT_EQ(Shown("a"), HeadingOf("b") + error("KeyError", "[rank0]: "));
  for (const char* pod : {"c", "d"}) output_.OnStart(pod, LogOf(pod));
  Fail("c", error("KeyError", "[rank1]: "));
  Fail("d", error("OSError", "[rank1]: "));
  EXPECT_EQ(Shown("a"), HeadingOf("d") + error("OSError", "[rank1]: "));
}

TEST_F(ScriptOutputTest, UnderAccelerateTheErrorIsThatOfTheChildProcess) {
  const auto error = [](const std::string& exception) {
    return Traceback(exception) + Traceback("subprocess.CalledProcessError: Command 'a' returned");
  };
  Fail("b", "step 1\n" + error("KeyError"));
  EXPECT_EQ(Shown("a"), HeadingOf("b") + error("KeyError"));
  Fail("a", error("OSError"));
  EXPECT_EQ(Shown("a"), error("OSError"));
}

TEST_F(ScriptOutputTest, WithoutATracebackTheErrorIsTheLastLines) {
  Fail("b", "usage: a.py\na.py: error: no --data\n");
  EXPECT_EQ(Shown("a"), HeadingOf("b") + "usage: a.py\na.py: error: no --data\n");
}

TEST_F(ScriptOutputTest, LeavesOutTorchrunsReportOnlyOnAnInterruptedRank) {
  const auto report = [](const std::string& code) {
    return "E0110 api.py:1007] failed (exitcode: " + code + ") local_rank: 0 (pid: 7)\n" +
           Traceback("ChildFailedError:");
  };
  Write("a", "saved\n" + report("130"));
  EXPECT_EQ(Shown("a"), "saved\n");
  for (const char* code : {"130", "143", "-15"}) EXPECT_TRUE(WasInterrupted(1, report(code)));
  for (const char* code : {"1", "-9", "13"}) {
    EXPECT_FALSE(WasInterrupted(1, report("130") + report(code)));
  }
}

class AllOutputTest : public ScriptOutputTest {
 protected:
  AllOutputTest() : ScriptOutputTest(OutputMode::kAll) {}
};

TEST_F(AllOutputTest, NamesTheWorkerOfEachLine) {
  Write("a", "hello\n\r 10%");
  Write("b", "hello\n\r 20%");
  EXPECT_EQ(Shown("a"), "[a] hello\n[b] hello\n");
  EXPECT_THAT(output_.Unfinished(), ElementsAre("[a]  10%", "[b]  20%"));
}

}  // namespace
}  // namespace grapevine::output
