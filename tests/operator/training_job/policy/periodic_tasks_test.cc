#include "operator/training_job/policy/periodic_tasks.h"

#include "gtest/gtest.h"
#include "operator/training_job/policy/completion.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

TEST(PeriodicTasks, AnEvaluationWaitsUntilItCostsFivePercentAtMost) {
  Observed observed = Training({3, 5});
  observed.coordinator.data_epochs_done = 1;
  observed.coordinator.evaluation.by = 3;
  coordinator::Directives directives;
  SchedulePeriodicTasks(observed, directives);
  EXPECT_EQ(directives.evaluate, MemberId{5});
  observed.coordinator.evaluation.ended_at = observed.now - 9s;
  observed.coordinator.evaluation.took = 1s;  // 1 s of 2 members' 10 s
  directives = {};
  EXPECT_EQ(SchedulePeriodicTasks(observed, directives), Duration(1s));
  EXPECT_FALSE(directives.evaluate);
  observed.now += 1s;
  SchedulePeriodicTasks(observed, directives);
  EXPECT_TRUE(directives.evaluate);
}

TEST(PeriodicTasks, AnEvaluationThatIsNotAnsweredIsAskedOfTheNext) {
  Observed observed = Training({3, 5});
  observed.coordinator.evaluation.request =
      coordinator::Pending{.member = 5, .since = observed.now};
  const auto asked = [&] {
    coordinator::Directives directives;
    SchedulePeriodicTasks(observed, directives);
    return directives.evaluate;
  };
  observed.now += kEvaluationLimit - 1ms;
  EXPECT_FALSE(asked());
  observed.now += 1ms;
  EXPECT_EQ(asked(), MemberId{3});
  observed.coordinator.evaluation.took = kEvaluationLimit;
  EXPECT_FALSE(asked()) << "they take long";
  observed.now += kEvaluationLimit;
  EXPECT_EQ(asked(), MemberId{3});
  observed.coordinator.registrants.front().connected = false;
  EXPECT_FALSE(asked()) << "there is nobody else";
}

}  // namespace
}  // namespace grapevine::training_job
