#include "cli/output/line_buffer.h"

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::output {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

TEST(LineBuffer, ALineIsFinalOneCallAfterItsLineBreak) {
  LineBuffer buffer;
  EXPECT_THAT(buffer.Add("one\r\n\ntw"), IsEmpty());
  EXPECT_THAT(buffer.Unfinished(), ElementsAre("one", "", "tw"));
  EXPECT_THAT(buffer.Add("o"), ElementsAre("one", ""));
  EXPECT_THAT(buffer.Flush(), ElementsAre("two"));
  EXPECT_THAT(buffer.Flush(), IsEmpty());
}

TEST(LineBuffer, KeepsTheLastStateOfAProgressBar) {
  LineBuffer buffer;
  buffer.Add("\r 10%\r 20%\r    \rloss 3\n\r 20%\r 30%");
  EXPECT_THAT(buffer.Add("\b\b\b40%"), ElementsAre("loss 3"));
  EXPECT_THAT(buffer.Unfinished(), ElementsAre(" 40%"));
}

TEST(LineBuffer, FollowsNestedBarsThatArriveInPieces) {
  LineBuffer buffer;
  for (const char* piece : {"\rtrain 1", "\n\rtest 1", "\x1b[A", "\n\rtest 2\x1b[A", "\rtrain 2"}) {
    EXPECT_THAT(buffer.Add(piece), IsEmpty()) << piece;
  }
  EXPECT_THAT(buffer.Unfinished(), ElementsAre("train 2", "test 2"));
  buffer.Add("\n\r      \x1b[A");
  EXPECT_THAT(buffer.Unfinished(), ElementsAre("train 2"));
}

TEST(LineBuffer, ADisplayOfSeveralLinesIsRewrittenInPlace) {
  LineBuffer buffer;
  for (const std::string step : {"1", "2", "3"}) {
    EXPECT_THAT(buffer.Add(fmt::format("\r\x1b[2K\x1b[1A\x1b[2Ktrain {0}\ntest {0}", step)),
                IsEmpty());
    EXPECT_THAT(buffer.Add(""), IsEmpty());
  }
  EXPECT_THAT(buffer.Unfinished(), ElementsAre("train 3", "test 3"));
}

TEST(LineBuffer, KeepsOnlyTheEscapeSequencesOfColours) {
  LineBuffer buffer;
  buffer.Add("\x1b[?1049h\x1b[?25l\x1b]0;title\a\x1b(B\x1b[3");
  buffer.Add("1mred\x1b[5;5H\a");
  EXPECT_THAT(buffer.Flush(), ElementsAre("\x1b[31mred\x1b[0m"));
  EXPECT_EQ(WithoutEscapes("\x1b[1;35mKeyError\x1b[0m: \x1b[\n1"), "KeyError: \n1");
}

TEST(LineBuffer, BreaksAnEndlessLine) {
  LineBuffer buffer;
  buffer.Add(std::string(65537, '.'));
  EXPECT_THAT(buffer.Flush(), ElementsAre(std::string(65536, '.'), "."));
}

}  // namespace
}  // namespace grapevine::output
