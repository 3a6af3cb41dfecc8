#include "worker/script/script_notices.h"

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

TEST(ScriptNoticesTest, KeepsTheLastSummaryAndTheFirstWarningOfEachReason) {
  ScriptNotices notices;
  EXPECT_EQ(notices.summary(), "");
  notices.Take({{"kind", "summary"}, {"text", "one"}});
  notices.Take({{"kind", "summary"}, {"text", "two\nthree"}});
  notices.Take({{"kind", "warning"}, {"reason", "StreamSlow"}, {"text", "first"}});
  notices.Take({{"kind", "warning"}, {"reason", "StreamSlow"}, {"text", "second"}});
  EXPECT_TRUE(notices.Take({{"kind", "warning"}, {"reason", "TurnsLost"}, {"text", "third"}}));
  EXPECT_FALSE(notices.Take({{"kind", "finish"}, {"text", "four"}}));
  EXPECT_EQ(notices.summary(), "two\nthree");
  EXPECT_EQ(notices.warnings(),
            (std::map<std::string, std::string>{{"StreamSlow", "first"}, {"TurnsLost", "third"}}));
}

}  // namespace
}  // namespace grapevine::script
