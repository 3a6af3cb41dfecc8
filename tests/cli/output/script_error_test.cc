#include "cli/output/script_error.h"

#include "gtest/gtest.h"

namespace grapevine::output {
namespace {

TEST(ScriptErrorTest, BeginsAtTheTracebackAndIsNamedByItsException) {
  const ScriptError error =
      FindError({"epoch 1", "Traceback (most recent call last):", "  File \"a.py\", line 3",
                 "    f()", "KeyError: 'label'", "printed at exit"});
  EXPECT_EQ(error.first_line, 1u);
  EXPECT_EQ(error.key, "KeyError: 'label'");
}

TEST(ScriptErrorTest, WithoutATracebackItIsTheLastLines) {
  std::vector<std::string> lines(50, "step");
  lines.insert(lines.end(), {"no data", ""});
  EXPECT_EQ(FindError(lines).first_line, 32u);
  EXPECT_EQ(FindError(lines).key, "no data");
  EXPECT_EQ(FindError({}).key, "");
}

TEST(ScriptErrorTest, RanksNumbersAndColoursDoNotMakeAnotherError) {
  EXPECT_EQ(ErrorKey("[rank3]: \x1b[31mIndexError\x1b[0m: index 17"),
            ErrorKey("IndexError: index 4"));
  EXPECT_NE(ErrorKey("IndexError: index 4"), ErrorKey("KeyError: index 4"));
}

}  // namespace
}  // namespace grapevine::output
