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

}  // namespace
}  // namespace grapevine::output
