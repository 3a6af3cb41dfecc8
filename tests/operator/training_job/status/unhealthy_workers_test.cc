#include "operator/training_job/status/unhealthy_workers.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/status/health_reports.h"
#include "operator/training_job/status/job_events.h"
#include "operator/training_job/status/job_status.h"

namespace grapevine::training_job {
namespace {

using api::UnhealthyWorker;
using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;
using ::testing::StartsWith;

// A job in which member 2, on node b, has just stalled.
class UnhealthyWorkersTest : public ::testing::Test {
 protected:
  UnhealthyWorkersTest() {
    observed_.coordinator.graph = std::make_shared<const graph::Graph>();
    observed_.coordinator.registrants.emplace_back().rules.id = 2;
    observed_.coordinator.unhealthy = {{2, "job-1-0", "", api::kStalled, "for 9 s"}};
    observed_.pods = {{.name = "job-1-0", .state = WorkerPod::State::kRunning, .node = "b"}};
  }

  // Updates the status and returns the events, with "! " before warnings.
  std::vector<std::string> Reconcile(const Standing& standing = {}) {
    Decision decision{.status = status()};
    FillStatus(observed_, standing, decision);
    events_.Note(observed_, decision);
    observed_.job.status = decision.status;
    std::vector<std::string> events;
    for (const JobEvent& event : events_.Take()) {
      events.push_back((event.warning ? "! " : "") + event.reason + ": " + event.note);
    }
    return events;
  }

  void RestartOperator() {
    events_ = {};
    observed_.coordinator.unhealthy.clear();
    observed_.coordinator.warnings.clear();
    observed_.coordinator.taken_over_at = observed_.now;
  }

  std::string Warning() const {
    const api::Condition* found = api::FindCondition(status().conditions, api::kWorkerWarning);
    return found == nullptr ? "" : found->reason + ": " + found->message;
  }

  UnhealthyWorker& found() { return observed_.coordinator.unhealthy.at(0); }
  const api::TrainingJobStatus& status() const { return observed_.job.status; }
  const UnhealthyWorker& listed() const { return status().unhealthy_workers.at(0); }

  Observed observed_;
  JobEvents events_;
};

TEST_F(UnhealthyWorkersTest, StatusConditionAndEventNameTheWorkerItsNodeAndTheCause) {
  const std::string text = "job-1-0 on node b is suspect (Stalled): for 9 s";
  EXPECT_THAT(Reconcile(), ElementsAre("! Stalled: worker " + text));
  EXPECT_EQ(listed(), (UnhealthyWorker{2, "job-1-0", "b", "Stalled", "for 9 s", "Suspect"}));
  EXPECT_EQ(Warning(), "Stalled: unhealthy workers: " + text);
  found().state = api::kRecovered;
  EXPECT_THAT(Reconcile(),
              ElementsAre("Stalled: worker job-1-0 on node b has recovered (Stalled): for 9 s"));
  EXPECT_EQ(Warning(), "");
}

TEST_F(UnhealthyWorkersTest, AChangedFigureChangesTheStatusOnlyAtTheEnd) {
  Reconcile();
  const api::TrainingJobStatus before = status();
  found().message = "for 10 s";
  EXPECT_THAT(Reconcile(), IsEmpty());
  EXPECT_EQ(status(), before);
  Reconcile({.ending = Ending{true, "Completed", "done"}});
  EXPECT_EQ(listed().message, "for 10 s");
}

TEST_F(UnhealthyWorkersTest, TheNodeStaysAfterThePodIsGone) {
  Reconcile();
  observed_.pods.clear();
  found().state = api::kReplaced;
  found().message = "for 60 s";
  EXPECT_THAT(Reconcile(),
              ElementsAre("! Stalled: worker job-1-0 on node b was replaced (Stalled): for 60 s"));
}

TEST_F(UnhealthyWorkersTest, AWorkerThatHasRecoveredBeforeItIsSeenStillCausesAWarning) {
  observed_.pods.clear();
  found().state = api::kRecovered;
  EXPECT_THAT(Reconcile(),
              ElementsAre("! Stalled: worker job-1-0 has recovered (Stalled): for 9 s"));
}

TEST_F(UnhealthyWorkersTest, EventsOfAWorkerThatAlternatesAreLimited) {
  const auto alternate = [this] {
    int events = 0;
    for (int i = 0; i <= 100; ++i) {
      found().state = i % 2 == 0 ? api::kSuspect : api::kRecovered;
      events += static_cast<int>(Reconcile().size());
    }
    return events;
  };
  EXPECT_EQ(alternate(), HealthReports::kMostPerPeriod);
  observed_.now += HealthReports::kPeriod;
  EXPECT_THAT(Reconcile(), ElementsAre(HasSubstr("is suspect")));
  EXPECT_EQ(alternate(), HealthReports::kMostPerPeriod - 1);
  found().state = api::kReplaced;
  EXPECT_THAT(Reconcile(), ElementsAre(HasSubstr("was replaced")));
}

TEST_F(UnhealthyWorkersTest, ANewLeaderKeepsTheEntriesAndOtherWarnings) {
  observed_.coordinator.warnings = {{"SampleUnreadable", {1, "one"}}};
  Reconcile();
  EXPECT_THAT(Warning(), StartsWith("SampleUnreadable: one; unhealthy workers: job-1-0"));
  const api::TrainingJobStatus before = status();
  RestartOperator();
  EXPECT_THAT(Reconcile(), IsEmpty());
  EXPECT_EQ(status(), before);
  observed_.now += kSuspectAfterTakeover;
  EXPECT_THAT(Reconcile(), ElementsAre(HasSubstr("has recovered")));
  EXPECT_EQ(Warning(), "SampleUnreadable: one");
}

TEST_F(UnhealthyWorkersTest, ASuspectWhosePodEndsDuringARestartHasLeft) {
  Reconcile();
  RestartOperator();
  observed_.pods.clear();
  EXPECT_THAT(Reconcile(), ElementsAre(HasSubstr("job-1-0 on node b has left")));
}

TEST_F(UnhealthyWorkersTest, TheListStaysWithinTheSchemaAndKeepsSuspects) {
  found().message = std::string(1023, 'x') + "\u00e9";
  for (api::MemberId id = 3; id < 50; ++id) {
    observed_.coordinator.unhealthy.push_back({id, "p", "", api::kNotFinite, "", api::kReplaced});
  }
  Reconcile();
  ASSERT_THAT(status().unhealthy_workers, SizeIs(api::kMostUnhealthyWorkers));
  EXPECT_EQ(listed().message, std::string(1023, 'x'));
  EXPECT_EQ(status().unhealthy_workers.back().member, 49u);
  EXPECT_THAT(Warning(), StartsWith("Stalled: unhealthy workers: job-1-0"));
  EXPECT_THAT(Warning(), EndsWith("; 29 more in status.unhealthyWorkers"));
  const api::TrainingJobStatus before = status();
  EXPECT_THAT(Reconcile(), IsEmpty());
  EXPECT_EQ(status(), before);
}

}  // namespace
}  // namespace grapevine::training_job
