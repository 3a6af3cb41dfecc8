#include "cli/output/printer.h"

#include "gtest/gtest.h"

namespace grapevine::output {
namespace {

TEST(PrinterTest, WithoutAStatusOnlyMessagesGoToStandardOutput) {
  testing::internal::CaptureStdout();
  testing::internal::CaptureStderr();
  Printer printer(/*has_status=*/false);
  printer.PrintMessage("member 1 joined");
  printer.PrintScriptLines({"a", "b"});
  printer.Draw({}, {"status"}, Time{});
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "a\nb\n");
  EXPECT_EQ(testing::internal::GetCapturedStdout(), "member 1 joined\n");
}

TEST(PrinterTest, WithoutAStatusAProgressBarIsPrintedEveryThirtySecondsIfItHasChanged) {
  testing::internal::CaptureStderr();
  Printer printer(/*has_status=*/false);
  for (int second = 0; second < 200; ++second) {
    printer.Draw({std::to_string(std::min(second, 40))}, {}, Time{} + second * 1s);
  }
  EXPECT_EQ(testing::internal::GetCapturedStderr(), "30\n40\n");
}

}  // namespace
}  // namespace grapevine::output
