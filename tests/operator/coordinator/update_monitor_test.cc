#include "operator/coordinator/update_monitor.h"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "fmt/format.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class UpdateMonitorTest : public testing::Test {
 protected:
  // What a member has done since its last report. The healthy updates come last.
  struct News {
    int64_t not_finite = 0, rejected = 0, accepted = 0, healthy = 0;
    double size = 1;
    double loss = 1;
  };

  void Start(MemberId members) {
    for (MemberId id = 1; id <= members; ++id) monitor_.Admit(id);
    for (MemberId id = 1; id <= members; ++id) Report(id, {.healthy = 50, .loss = 3});
    for (MemberId id = 1; id <= members; ++id) Report(id, {.healthy = 50});
  }
  bool Report(MemberId id, const News& news) {
    topology::v1::Report& report = reports_[id];
    report.set_loss(news.loss);
    topology::v1::Updates& updates = *report.mutable_updates();
    const bool bad = news.not_finite + news.rejected + news.accepted > 0;
    updates.set_not_finite(updates.not_finite() + news.not_finite);
    updates.set_rejected(updates.rejected() + news.rejected);
    updates.set_accepted_large(updates.accepted_large() + news.accepted);
    updates.set_healthy(updates.healthy() + news.healthy);
    updates.set_healthy_in_a_row((bad ? 0 : updates.healthy_in_a_row()) + news.healthy);
    updates.set_large_ratio(1000);
    updates.set_median_size(news.size);
    updates.set_scale_size(news.size);
    updates.set_scale_length(news.size / 2);
    return monitor_.OnReport(id, fmt::format("pod-{}", id), report, enabled_, now_);
  }
  // Each member reports the same once a second.
  void Run(int seconds, const std::map<MemberId, News>& members) {
    for (int i = 0; i < seconds; ++i) {
      now_ += 1s;
      for (const auto& [id, news] : members) Report(id, news);
    }
  }
  std::vector<std::string> States() const {
    std::vector<std::string> states;
    for (const api::UnhealthyWorker& each : log_.entries()) {
      states.push_back(fmt::format("{} {} {}", each.pod, each.reason, each.state));
    }
    return states;
  }
  topology::v1::Progress Settings() const {
    topology::v1::Progress progress;
    monitor_.Fill(enabled_, progress);
    return progress;
  }

  Time now_ = Time{} + 1000s;
  bool enabled_ = true;
  HealthLog log_;
  UpdateMonitor monitor_{log_};
  std::map<MemberId, topology::v1::Report> reports_;
};

TEST_F(UpdateMonitorTest, HealthyMembersAreNotNamed) {
  Start(2);
  Run(30, {{1, {.healthy = 50}}, {2, {.healthy = 50, .size = 19}}});
  EXPECT_FALSE(Report(1, {.healthy = 1}));
  EXPECT_THAT(States(), IsEmpty());
  EXPECT_EQ(monitor_.diverged(), "");
  EXPECT_TRUE(Settings().reject_large_updates());
}

TEST_F(UpdateMonitorTest, BadUpdatesBeforeATakeoverDoNotCountAgain) {
  Report(1, {.not_finite = 1, .rejected = 1, .accepted = 1, .healthy = 1000});
  EXPECT_THAT(States(), IsEmpty());
  EXPECT_EQ(monitor_.diverged(), "");
  Report(1, {.not_finite = 1});
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Suspect"));
}

TEST_F(UpdateMonitorTest, NegativeCountersCountAsZero) {
  Start(2);
  for (const int64_t count : {INT64_MIN, int64_t{-1}, int64_t{0}}) {
    topology::v1::Report report;
    topology::v1::Updates& updates = *report.mutable_updates();
    updates.set_healthy(count);
    updates.set_not_finite(count);
    updates.set_rejected(count);
    updates.set_accepted_large(count);
    monitor_.OnReport(1, "pod-1", report, enabled_, now_);
    EXPECT_THAT(States(), IsEmpty()) << count;
    EXPECT_EQ(monitor_.diverged(), "") << count;
  }
}

TEST_F(UpdateMonitorTest, TheLargestCountersDoNotOverflow) {
  Start(2);
  topology::v1::Report report;
  report.mutable_updates()->set_healthy(100);
  report.mutable_updates()->set_not_finite(INT64_MAX);
  report.mutable_updates()->set_rejected(INT64_MAX);
  monitor_.OnReport(1, "pod-1", report, enabled_, now_);
  Run(3, {{2, {.healthy = 50}}});
  monitor_.OnReport(1, "pod-1", report, enabled_, now_);
  EXPECT_THAT(States(), Contains("pod-1 NotFinite Replaced"));
}

TEST_F(UpdateMonitorTest, OneBadUpdateCostsNoRestart) {
  Start(2);
  EXPECT_TRUE(Report(1, {.not_finite = 1}));
  EXPECT_TRUE(Report(2, {.rejected = 1}));
  EXPECT_EQ(log_.entries()[0].message, "1 update had NaN or infinite values and was discarded");
  EXPECT_EQ(log_.entries()[1].message,
            "1 update was 1000 times as large as usual and was rejected");
  Run(31, {{1, {.healthy = 1}}, {2, {.healthy = 1}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Suspect", "pod-2 UpdateRejected Suspect"));
  Run(1, {{1, {.healthy = 1}}, {2, {.healthy = 1}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Recovered", "pod-2 UpdateRejected Recovered"));
  EXPECT_EQ(monitor_.diverged(), "");
}

TEST_F(UpdateMonitorTest, AShortSeriesIsOneIncident) {
  Start(2);
  Run(4, {{1, {.not_finite = 1}}, {2, {.healthy = 50}}});
  Run(20, {{1, {.healthy = 50}}, {2, {.healthy = 50}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Recovered"));
}

TEST_F(UpdateMonitorTest, ReplacesAMemberThatKeepsFailingOnceAPeerHasGoneOn) {
  Start(2);
  Run(2, {{2, {.healthy = 50}}, {1, {.rejected = 5}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 UpdateRejected Suspect"));
  Run(2, {{2, {.healthy = 50}}, {1, {.rejected = 5}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 UpdateRejected Replaced"));
  EXPECT_EQ(log_.entries()[0].message,
            "20 updates were rejected; the last was 1000 times as large as usual");
  EXPECT_EQ(monitor_.diverged(), "");
}

TEST_F(UpdateMonitorTest, ReplacesAMemberThatRelapsesAfterItHasRecovered) {
  Start(2);
  for (const char* state : {"Recovered", "Replaced"}) {
    Report(1, {.rejected = 1});
    Run(5, {{1, {.healthy = 50}}, {2, {.healthy = 50}}});
    EXPECT_EQ(log_.entries()[0].state, state);
  }
}

TEST_F(UpdateMonitorTest, BadBatchesThatReachAllMembersCostNoRestart) {
  Start(2);
  for (MemberId i = 0; i < 40; ++i) {
    Report(1 + i % 2, {.not_finite = 1});
    Run(3, {{1, {.healthy = 20}}, {2, {.healthy = 20}}});
  }
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Recovered", "pod-2 NotFinite Recovered"));
  EXPECT_EQ(monitor_.diverged(), "");
}

TEST_F(UpdateMonitorTest, IfAllAgreeLargeUpdatesAreAcceptedAndTheJobHasDiverged) {
  Start(2);
  Run(1, {{1, {.rejected = 50}}, {2, {.healthy = 50}}});  // the second one's report is earlier
  EXPECT_TRUE(Report(2, {.rejected = 50}));
  EXPECT_EQ(monitor_.diverged(),
            "the updates of all workers are about 1000 times as large as before; try a lower "
            "learning rate or gradient clipping");
  EXPECT_FALSE(Settings().reject_large_updates());
  Run(1, {{1, {.accepted = 16}}, {2, {.accepted = 16}}});
  Run(30, {{1, {.healthy = 50, .loss = 1e6}}, {2, {.healthy = 50, .loss = 1e6}}});
  EXPECT_THAT(States(),
              ElementsAre("pod-1 UpdateRejected Recovered", "pod-2 UpdateRejected Recovered"));
  EXPECT_TRUE(Settings().reject_large_updates());
  EXPECT_NE(monitor_.diverged(), "") << "the loss is still high";
  EXPECT_TRUE(Report(1, {.healthy = 1, .loss = 2}));
  EXPECT_EQ(monitor_.diverged(), "");
}

TEST_F(UpdateMonitorTest, AnIdleMemberDoesNotPreventAgreement) {
  Start(3);
  Run(20, {{1, {.rejected = 50}}, {2, {.rejected = 50}}, {3, {}}});
  EXPECT_THAT(States(),
              ElementsAre("pod-1 UpdateRejected Suspect", "pod-2 UpdateRejected Suspect"));
  EXPECT_FALSE(Settings().reject_large_updates());
}

TEST_F(UpdateMonitorTest, OneMemberCannotOutvoteAnIdlePeer) {
  Start(2);
  Run(11, {{1, {.rejected = 50}}, {2, {}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 UpdateRejected Replaced"));
  EXPECT_TRUE(Settings().reject_large_updates());
}

TEST_F(UpdateMonitorTest, TheOnlyMemberIsNeverReplaced) {
  Start(1);
  Run(30, {{1, {.not_finite = 1, .healthy = 10}}});
  EXPECT_EQ(monitor_.diverged(), "");
  Run(30, {{1, {.not_finite = 10}}});
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Suspect"));
  EXPECT_THAT(monitor_.diverged(), HasSubstr("only worker have NaN or infinite values"));
  Run(2, {{1, {.healthy = 50}}});
  EXPECT_EQ(monitor_.diverged(), "") << "no bad update has reached the model";
}

TEST_F(UpdateMonitorTest, AJobWithOneMemberAcceptsALargeUpdateAndSaysSo) {
  Start(1);
  EXPECT_FALSE(Settings().reject_large_updates());
  EXPECT_TRUE(Report(1, {.accepted = 1}));
  EXPECT_THAT(monitor_.diverged(), HasSubstr("only worker was 1000 times as large as usual"));
  Run(5, {{1, {.healthy = 50}}});
  EXPECT_NE(monitor_.diverged(), "") << "the loss is still the one from before";
  EXPECT_THAT(States(), IsEmpty());
}

TEST_F(UpdateMonitorTest, KeepsRejectingWhileAPeerIsReplaced) {
  Start(2);
  monitor_.Leave(2);
  EXPECT_TRUE(Settings().reject_large_updates());
}

TEST_F(UpdateMonitorTest, NamesAMemberWhoseUpdatesAreAlwaysFarLarger) {
  Start(2);
  Run(10, {{1, {.healthy = 50}}, {2, {.healthy = 50, .size = 30}}});
  EXPECT_THAT(States(), IsEmpty());
  Run(1, {{1, {.healthy = 50}}, {2, {.healthy = 50, .size = 30}}});
  EXPECT_THAT(States(), ElementsAre("pod-2 UpdatesTooLarge Suspect"));
  EXPECT_EQ(log_.entries()[0].message,
            "its updates are 30 times as large as those of other workers");
  EXPECT_EQ(Settings().peers_scale_size(), 1);
  EXPECT_EQ(Settings().peers_scale_length(), 0.5);
  Report(2, {.healthy = 50, .size = 2});
  EXPECT_THAT(States(), ElementsAre("pod-2 UpdatesTooLarge Recovered"));
  Run(11, {{1, {.healthy = 50}}, {2, {.healthy = 50, .size = 100}}});
  EXPECT_THAT(States(), ElementsAre("pod-2 UpdatesTooLarge Replaced"));
}

TEST_F(UpdateMonitorTest, DoesNotCompareWithAPeerThatMakesNoSteps) {
  Start(2);
  Run(60, {{1, {}}, {2, {.healthy = 50, .size = 1000}}});
  EXPECT_THAT(States(), IsEmpty());
}

TEST_F(UpdateMonitorTest, WithoutThePolicyOnlyValuesThatAreNotFiniteCount) {
  Start(2);
  enabled_ = false;
  EXPECT_FALSE(Settings().reject_large_updates());
  Run(30, {{1, {.healthy = 50}}, {2, {.accepted = 20, .healthy = 50, .size = 1000}}});
  EXPECT_EQ(monitor_.diverged(), "");
  Report(1, {.not_finite = 1});
  EXPECT_THAT(States(), ElementsAre("pod-1 NotFinite Suspect"));
}

TEST_F(JobTest, ShowsBadUpdatesAndSendsThePolicyToMembers) {
  const std::vector<Worker> members = Admit(2);
  const auto rejects = [&] {
    return members[0].Last(HubMessage::kProgress).progress().reject_large_updates();
  };
  EXPECT_TRUE(rejects());
  JobConfig config = Config();
  config.failure_policy.reject_large_updates = false;
  job_->SetConfig(config);
  job_->Tick(clock_.Now() + 1s);
  EXPECT_FALSE(rejects());

  WorkerMessage message;
  message.mutable_report()->mutable_updates()->set_not_finite(5);
  for (const Worker& member : members) EXPECT_TRUE(Tell(member, message).value_or(false));
  EXPECT_EQ(job_->Observe().unhealthy.size(), 2u);
  EXPECT_THAT(job_->Observe().diverged, HasSubstr("all workers"));
}

}  // namespace
}  // namespace grapevine::coordinator
