#include "worker/script/script_notices.h"

#include "gtest/gtest.h"

namespace grapevine::script {
namespace {

TEST(ScriptNoticesTest, KeepsTheLastSummaryAndTheFirstWarningOfEachReason) {
  ScriptNotices notices;
  EXPECT_EQ(notices.summary(), "");
  notices.SetSummary("one");
  notices.SetSummary("two\nthree");
  notices.AddWarning("StreamSlow", "first");
  notices.AddWarning("StreamSlow", "second");
  notices.AddWarning("TurnsLost", "third");
  EXPECT_EQ(notices.summary(), "two\nthree");
  EXPECT_EQ(notices.warnings(),
            (std::map<std::string, std::string>{{"StreamSlow", "first"}, {"TurnsLost", "third"}}));
}

}  // namespace
}  // namespace grapevine::script
