#include "operator/training_job/status/convergence.h"

#include <algorithm>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/status/job_status.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::HasSubstr;

class ConvergenceTest : public ::testing::Test {
 protected:
  // Writes the status. Returns the reason of the condition; empty if there is none.
  std::string Reason(const Standing& standing = {.members = 2}) {
    Decision decision{.status = observed_.job.status};
    FillStatus(observed_, standing, decision);
    observed_.job.status = decision.status;
    for (const JobEvent& event : decision.events) {
      if (event.warning && event.reason == api::kModelsApart) ++events_;
    }
    const api::Condition* apart = api::FindCondition(decision.status.conditions, api::kModelsApart);
    return apart == nullptr ? "" : apart->reason;
  }
  api::Condition End(const Ending& ending) {
    Reason({.members = 2, .ending = ending});
    return *api::FindCondition(observed_.job.status.conditions,
                               ending.succeeded ? api::kSucceeded : api::kFailed);
  }
  void TakeOver() { observed_.coordinator = Training({1, 2}).coordinator; }

  Observed observed_ = Training({1, 2});
  int events_ = 0;
};

TEST_F(ConvergenceTest, WarnsWhileAllExchangesFail) {
  observed_.coordinator.exchanges_failed = kFewestFailedExchanges - 1;
  EXPECT_EQ(Reason(), "");
  ++observed_.coordinator.exchanges_failed;
  EXPECT_EQ(Reason(), "NoExchange");
  TakeOver();
  EXPECT_EQ(Reason(), "NoExchange");
  EXPECT_EQ(events_, 1);
  observed_.coordinator.exchanges_failed = 100;
  observed_.coordinator.exchanges_completed = 1;
  EXPECT_EQ(Reason(), "");
}

TEST_F(ConvergenceTest, TheLastAverageDoesNotHideThatAllExchangesFailed) {
  observed_.coordinator.ending.meeting = api::Meeting{.way = api::Meeting::Way::kTree};
  EXPECT_EQ(Reason(), "") << "none was wanted";
  observed_.coordinator.exchanges_failed = 1;
  const api::Condition succeeded = End({true, "Completed", "done"});
  EXPECT_EQ(succeeded.reason, "ModelsApart");
  EXPECT_THAT(succeeded.message, HasSubstr("done; no exchange completed"));
}

TEST_F(ConvergenceTest, ANewLeaderKeepsTheWarningOfAnIncompleteFinalAverage) {
  observed_.coordinator.ending.meeting =
      api::Meeting{.seconds = 31, .apart = {"job-1-0", "job-2-0"}};
  EXPECT_EQ(Reason(), "NotMet");
  TakeOver();
  const api::Condition succeeded = End({true, "Completed", "done"});
  EXPECT_EQ(succeeded.reason, "ModelsApart");
  EXPECT_THAT(succeeded.message,
              HasSubstr("job-1-0 and job-2-0 had not completed the final average 31 s after"));
  EXPECT_EQ(events_, 1);
}

TEST_F(ConvergenceTest, EndsWhenTheJobTrainsAgain) {
  observed_.coordinator.ending.meeting = api::Meeting{.apart = {"job-1-0"}};
  EXPECT_EQ(Reason(), "NotMet");
  observed_.coordinator.ending.meeting.reset();
  observed_.coordinator.leases_out = true;
  EXPECT_EQ(Reason(), "");
}

TEST_F(ConvergenceTest, DoesNotReplaceAnotherReason) {
  observed_.coordinator.ending.meeting = api::Meeting{.apart = {"job-1-0"}};
  for (const Ending& ending : {Ending{true, api::kNotSaved, "a"},
                               Ending{false, api::kNotSaved, "a"}, Ending{false, "Stopped", "b"}}) {
    const api::Condition over = End(ending);
    EXPECT_EQ(over.reason, ending.reason);
    EXPECT_THAT(over.message, HasSubstr("had not completed"));
  }
}

TEST(ConvergenceInAJob, NamesTheWorkerThatMissedTheFinalAverage) {
  for (const bool scripted : {false, true}) {
    JobRig rig(3, 1, scripted);
    rig.workers[2]->settles = false;
    ASSERT_TRUE(rig.RunUntil(60s, [&] { return rig.job.status.result.has_value(); }));
    if (scripted) rig.End(*rig.workers[0]);
    rig.Run(1s);
    const api::Condition* done = api::FindCondition(rig.job.status.conditions, api::kSucceeded);
    EXPECT_EQ(done->reason, "ModelsApart");
    EXPECT_THAT(done->message, HasSubstr("training is complete; digits-2-0 had not completed"));
    EXPECT_EQ(std::ranges::count(rig.events, "ModelsApart"), 1);
  }
}

}  // namespace
}  // namespace grapevine::training_job
