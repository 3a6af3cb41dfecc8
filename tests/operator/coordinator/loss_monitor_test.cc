#include "operator/coordinator/loss_monitor.h"

#include <limits>
#include <optional>

#include "gtest/gtest.h"

namespace grapevine::coordinator {
namespace {

constexpr double kNone = std::numeric_limits<double>::quiet_NaN();

TEST(LossMonitor, CountsFromTheFirstLossThatIsTooHigh) {
  LossMonitor watch;
  EXPECT_EQ(watch.guessing_for(), std::nullopt);
  watch.Note(kNone, 2.3, 0);
  EXPECT_EQ(watch.guessing_for(), std::nullopt);
  watch.Note(2.3, 2.3, 100);
  watch.Note(1e30, 2.3, 200);
  watch.Note(kNone, 2.3, 300);
  EXPECT_EQ(watch.guessing_for(), 100) << "nobody knows what came of the last hundred";
}

TEST(LossMonitor, BeginsAnewOnceTheLossWasLow) {
  LossMonitor watch;
  watch.Note(3, 2.3, 100);
  watch.Note(2.29, 2.3, 200);
  EXPECT_EQ(watch.guessing_for(), std::nullopt);
  watch.Note(3, 2.3, 300);
  EXPECT_EQ(watch.guessing_for(), 0);
  watch.Note(3, 2.3, 350);
  EXPECT_EQ(watch.guessing_for(), 50);
}

TEST(LossMonitor, FollowsAJobThatIsSetBack) {
  LossMonitor watch;
  watch.Note(3, 2.3, 500);
  watch.Note(kNone, 2.3, 0);
  EXPECT_EQ(watch.guessing_for(), 0);
  watch.Note(3, 2.3, 100);
  EXPECT_EQ(watch.guessing_for(), 100);
}

TEST(LossMonitor, IsSilentWhereNobodyKnowsWhatGuessingCosts) {
  LossMonitor watch;
  watch.Note(3, 0, 100);
  EXPECT_EQ(watch.guessing_for(), std::nullopt);
}

}  // namespace
}  // namespace grapevine::coordinator
