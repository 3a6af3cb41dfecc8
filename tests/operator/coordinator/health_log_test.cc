#include "operator/coordinator/health_log.h"

#include <gtest/gtest.h>

namespace grapevine::coordinator {
namespace {

TEST(HealthLog, AWorkerIsSuspectUntilItHasRecoveredFromEachProblem) {
  HealthLog log;
  EXPECT_TRUE(log.Suspect(1, "a", api::kStalled, "for 10 s"));
  EXPECT_FALSE(log.Suspect(1, "a", api::kStalled, "for 11 s"));
  EXPECT_TRUE(log.Suspect(1, "a", api::kNotFinite, "once"));
  EXPECT_EQ(log.entries().at(0).message, "for 11 s");
  EXPECT_FALSE(log.IsSuspect(2));
  EXPECT_TRUE(log.Recover(1, api::kStalled));
  EXPECT_TRUE(log.IsSuspect(1));
  EXPECT_TRUE(log.Recover(1, api::kNotFinite));
  EXPECT_FALSE(log.IsSuspect(1));
  EXPECT_FALSE(log.Leave(1));
}

TEST(HealthLog, TheDecisionToReplaceAWorkerIsFinal) {
  HealthLog log;
  EXPECT_TRUE(log.Replace(1, "a", api::kStalled, "for 60 s"));
  EXPECT_FALSE(log.Recover(1, api::kStalled));
  EXPECT_FALSE(log.Suspect(1, "a", api::kStalled, "for 61 s"));
  EXPECT_FALSE(log.Leave(1));
  EXPECT_EQ(log.entries().at(0).state, api::kReplaced);
}

TEST(HealthLog, DropsOldEntriesButNoSuspect) {
  HealthLog log;
  log.Suspect(1, "a", api::kStalled, "");
  for (api::MemberId member = 2; member < 100; ++member) {
    log.Suspect(member, "b", api::kNotFinite, "");
    EXPECT_TRUE(log.Leave(member));
  }
  EXPECT_EQ(log.entries().size(), api::kMostUnhealthyWorkers);
  EXPECT_TRUE(log.IsSuspect(1));
  EXPECT_EQ(log.entries().back().member, 99);
}

}  // namespace
}  // namespace grapevine::coordinator
