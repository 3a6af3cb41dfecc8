#include "cli/local/stop_signals.h"

#include "gtest/gtest.h"

namespace grapevine::local {
namespace {

using enum StopSignals::Request;

constexpr Time kStart{100s};

TEST(StopSignals, OnlySigintEndsAtOnce) {
  for (const int first : {SIGINT, SIGTERM, SIGHUP}) {
    StopSignals signals({});
    EXPECT_EQ(signals.Interpret(first, /*from_terminal=*/false, kStart), kStop);
    EXPECT_EQ(signals.Interpret(SIGHUP, /*from_terminal=*/true, kStart + 60s), kNone);
    EXPECT_EQ(signals.Interpret(SIGTERM, /*from_terminal=*/false, kStart + 60s), kNone);
    EXPECT_EQ(signals.Interpret(SIGINT, /*from_terminal=*/false, kStart + 60s), kEndAtOnce);
    EXPECT_EQ(signals.first(), first);
    EXPECT_EQ(signals.count(), 4);
  }
}

TEST(StopSignals, ACtrlCThatAWrapperForwardsIsNotASecondOne) {
  StopSignals signals({});
  EXPECT_EQ(signals.Interpret(SIGINT, /*from_terminal=*/true, kStart), kStop);
  EXPECT_EQ(signals.Interpret(SIGINT, /*from_terminal=*/false, kStart + 200ms), kNone);
  EXPECT_EQ(signals.Interpret(SIGINT, /*from_terminal=*/true, kStart + 210ms), kEndAtOnce);
}

TEST(StopSignals, AKeyCountsAsTheFirstRequest) {
  StopSignals signals({});
  signals.NoteStop(kStart);
  EXPECT_EQ(signals.Interpret(SIGHUP, /*from_terminal=*/true, kStart), kNone);
  EXPECT_EQ(signals.Interpret(SIGINT, /*from_terminal=*/true, kStart), kEndAtOnce);
}

}  // namespace
}  // namespace grapevine::local
