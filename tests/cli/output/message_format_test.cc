#include "cli/output/message_format.h"

#include "gtest/gtest.h"

namespace grapevine::output {
namespace {

TEST(MessageFormat, FormatsBothStyles) {
  constexpr MessageFormat<int> kFormat{"{} nodes", "{} machines", Kind::kWarning};
  EXPECT_EQ(kFormat(2).Line(Style::kTerminal), "warning: 2 nodes");
  EXPECT_EQ(kFormat(2).Line(Style::kPlain), "warning: 2 machines");
  EXPECT_EQ(Info("{}").Line(Style::kPlain), "{}");
}

TEST(WithoutPods, ChangesTheOperatorsWordsButNotAScripts) {
  EXPECT_EQ(WithoutPods("2 pods failed, 2 so far; last failure: a-0-0, no pod here"),
            "2 workers failed, 2 so far; last failure: a-0-0, no pod here");
  EXPECT_EQ(WithoutPods("pod a-0-0: no GPU"), "worker a-0-0: no GPU");
  EXPECT_EQ(WithoutPods("lost: its pod a-0-0 has finished"),
            "lost: its process a-0-0 has finished");
}

TEST(Message, IsOneLineWithoutControlCharacters) {
  for (const Style style : {Style::kTerminal, Style::kPlain}) {
    EXPECT_EQ(Warning("a\n\x1b[2J\xff").Line(style), "warning: a\\n\\x1b[2J\\xff");
  }
}

}  // namespace
}  // namespace grapevine::output
