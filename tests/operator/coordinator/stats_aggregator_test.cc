#include "operator/coordinator/stats_aggregator.h"

#include <cmath>
#include <limits>

#include "api/training_job_status.h"
#include "gtest/gtest.h"

namespace grapevine::coordinator {
namespace {

topology::v1::Report ReportOf(int64_t steps, int64_t completed, double distance) {
  topology::v1::Report report;
  report.set_steps(steps);
  report.mutable_exchanges()->set_completed(completed);
  report.set_seen_exchanges(completed);
  report.set_peer_distance(distance);
  return report;
}

JobStats StatsOf(const StatsAggregator& aggregator) {
  JobStats stats;
  aggregator.Fill(stats);
  return stats;
}

TEST(StatsAggregator, CountsWhoJoinedLeftAndWasLost) {
  StatsAggregator aggregator;
  for (MemberId id = 1; id <= 4; ++id) aggregator.Admit(id, "pod", 0);
  aggregator.Leave(1, /*lost=*/true);
  aggregator.Leave(2, /*lost=*/false);
  const JobStats stats = StatsOf(aggregator);
  EXPECT_EQ(stats.joined, 4);
  EXPECT_EQ(stats.lost, 1);
  EXPECT_EQ(stats.left, 1);
  ASSERT_EQ(stats.members.size(), 4u);
  EXPECT_FALSE(stats.members[0].alive);
  EXPECT_TRUE(stats.members[2].alive);
}

TEST(StatsAggregator, BytesSentNeverFallOrOverflow) {
  StatsAggregator aggregator;
  const auto total_after = [&](MemberId id, int64_t bytes) {
    topology::v1::Report report;
    report.set_bytes_sent(bytes);
    aggregator.Report(id, report);
    return StatsOf(aggregator).bytes_sent;
  };
  aggregator.Admit(1, "a", 0);
  aggregator.Admit(2, "b", 0);
  EXPECT_EQ(total_after(1, 10), 10);
  EXPECT_EQ(total_after(1, 30), 30);
  aggregator.Leave(1, /*lost=*/true);
  EXPECT_EQ(total_after(2, 5'000'000'000'000), 5'000'000'000'030);
  EXPECT_EQ(total_after(2, std::numeric_limits<int64_t>::min()), 5'000'000'000'030);
  EXPECT_EQ(total_after(2, std::numeric_limits<int64_t>::max()), api::kMostBytesSent);
}

TEST(StatsAggregator, SaysWhatEachMemberComputesOn) {
  StatsAggregator aggregator;
  aggregator.Admit(1, "a", 0);
  aggregator.SetDevice(1, "NVIDIA H100, 80 GiB");
  aggregator.SetDevice(2, "of nobody");
  aggregator.Admit(2, "b", 0);
  aggregator.Leave(1, /*lost=*/true);
  EXPECT_EQ(StatsOf(aggregator).members[0].device, "NVIDIA H100, 80 GiB");
  EXPECT_EQ(StatsOf(aggregator).members[1].device, "");
  aggregator.SetDevice(2, std::string(1000, 'x'));
  EXPECT_EQ(StatsOf(aggregator).members[1].device.size(), 100u);
}

TEST(StatsAggregator, LatestReportReplacesTheOneBefore) {
  StatsAggregator aggregator;
  aggregator.Admit(1, "a", 0);
  aggregator.Admit(2, "b", 0);
  aggregator.Report(1, ReportOf(10, 5, 1));
  aggregator.Report(1, ReportOf(20, 7, 1));
  aggregator.Report(2, ReportOf(3, 2, 1));
  const JobStats stats = StatsOf(aggregator);
  EXPECT_EQ(stats.members[0].steps, 20);
  EXPECT_EQ(stats.exchanges.completed, 9);
  EXPECT_EQ(aggregator.exchanges_completed(), 9);
}

TEST(StatsAggregator, AddsUpExchangesWithEachPartner) {
  StatsAggregator aggregator;
  aggregator.Admit(1, "a", 0);
  topology::v1::Report report;
  aggregator.Report(1, report);
  topology::v1::Partners& partners = *report.mutable_partners();
  EXPECT_EQ(StatsOf(aggregator).members[0].partners.size(), 0u);
  partners.add_members(2);
  aggregator.Report(1, report);
  EXPECT_EQ(StatsOf(aggregator).members[0].partners.size(), 0u) << "one number is missing";
  partners.add_exchanges(5);
  aggregator.Report(1, report);
  aggregator.Report(1, report);
  EXPECT_EQ(StatsOf(aggregator).members[0].partners.at(0).exchanges, 10);
  for (MemberId id = 3; id < 1000; ++id) {
    partners.set_members(0, id);
    aggregator.Report(1, report);
  }
  const auto kept = StatsOf(aggregator).members[0].partners;
  EXPECT_EQ(kept.size(), MemberStats::kMostPartners);
  EXPECT_EQ(kept.back().member, 999u);
}

TEST(StatsAggregator, TheLossIsTheMeanOverWhoeverIsThereAndHasOne) {
  StatsAggregator aggregator;
  EXPECT_TRUE(std::isnan(aggregator.Loss()));
  for (MemberId id = 1; id <= 4; ++id) aggregator.Admit(id, "pod", 0);
  EXPECT_TRUE(std::isnan(aggregator.Loss()));
  topology::v1::Report report;
  for (const auto& [id, loss] : {std::pair{1, 1.0}, {2, 3.0}, {3, 100.0}}) {
    report.set_loss(loss);
    aggregator.Report(id, report);
  }
  report.set_loss(std::numeric_limits<double>::quiet_NaN());
  aggregator.Report(4, report);
  aggregator.Leave(3, /*lost=*/true);
  EXPECT_EQ(aggregator.Loss(), 2);
  EXPECT_EQ(StatsOf(aggregator).loss, 2);
}

TEST(StatsAggregator, KeepsWhatADepartedMemberDid) {
  StatsAggregator aggregator;
  aggregator.Admit(1, "a", 0);
  aggregator.Report(1, ReportOf(10, 5, 1));
  aggregator.Leave(1, /*lost=*/true);
  aggregator.Report(1, ReportOf(11, 6, 1));  // it was on its way
  EXPECT_EQ(StatsOf(aggregator).exchanges.completed, 6);
}

TEST(StatsAggregator, CountsThatNobodyCanHaveReachedAreCutToWhatCanBeSummed) {
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  StatsAggregator aggregator;
  for (MemberId id = 1; id <= 3; ++id) {
    aggregator.Admit(id, "pod", 0);
    topology::v1::Report report = ReportOf(1, kMost, 1);
    report.mutable_exchanges()->set_torn(kMost);
    report.add_exchange_seconds_buckets(std::numeric_limits<uint64_t>::max());
    aggregator.Report(id, report);
  }
  JobStats stats = StatsOf(aggregator);
  EXPECT_EQ(stats.exchanges.completed, 3'000'000'000'000);
  EXPECT_EQ(stats.exchanges.torn, 3'000'000'000'000);
  EXPECT_EQ(stats.exchanges.seconds[0], 3'000'000'000'000u);
  EXPECT_EQ(aggregator.exchanges_completed(), 3'000'000'000'000);
  for (MemberId id = 1; id <= 3; ++id) aggregator.Report(id, ReportOf(1, -kMost, 1));
  stats = StatsOf(aggregator);
  EXPECT_EQ(stats.exchanges.completed, 0);
  EXPECT_EQ(aggregator.exchanges_completed(), 0);
}

TEST(StatsAggregator, ConsensusDistanceFollowsFromPairDistances) {
  StatsAggregator aggregator;
  EXPECT_FALSE(aggregator.ConsensusDistance().has_value());
  aggregator.Admit(1, "a", 0);
  aggregator.Admit(2, "b", 0);
  aggregator.Report(1, ReportOf(1, 1, 2));
  aggregator.Report(2, ReportOf(1, 1, 2));
  // Two models 2 apart are each 1 from their mean.
  EXPECT_NEAR(aggregator.ConsensusDistance().value(), 1, 1e-12);
}

TEST(StatsAggregator, TheExchangeIsThatOfTheSlowestLinkOfACurrentMember) {
  StatsAggregator aggregator;
  const auto report = [&](MemberId id, const char* encoding, double speed, double models) {
    topology::v1::Report each = ReportOf(100, 1, 0);
    each.set_seen_models(models);
    each.mutable_link()->set_encoding(encoding);
    each.mutable_link()->set_bytes_per_second(speed);
    aggregator.Admit(id, "pod", 0);
    aggregator.Report(id, each);
  };
  EXPECT_EQ(aggregator.Exchange(), std::nullopt);
  report(1, "Float32", 0, 10);
  EXPECT_EQ(aggregator.Exchange(), (api::ExchangeStatus{"Float32", 0, 10}));
  report(2, "Delta3", 2.44e6, 10);
  report(3, "Delta4", 5e6, 10);
  report(4, "<script>", 1, std::nan(""));
  EXPECT_EQ(aggregator.Exchange(), (api::ExchangeStatus{"Delta3", 19.5, 10}));
  aggregator.Leave(2, /*lost=*/false);
  EXPECT_EQ(aggregator.Exchange()->encoding, "Delta4");
  for (const MemberId id : {1, 3, 4}) aggregator.Leave(id, /*lost=*/false);
  EXPECT_TRUE(aggregator.Exchange().has_value()) << "for the report of a run";
}

TEST(StatsAggregator, ExchangesCountThatEndInAReportWithoutAStep) {
  StatsAggregator aggregator;
  aggregator.Admit(1, "pod", 0);
  for (int second = 0; second < 400; ++second) {
    topology::v1::Report report = ReportOf(second / 5, 1, 0);
    const int models = (second + 2) / 10;
    report.set_seen_models(models);
    report.mutable_link()->set_encoding("Float32");
    aggregator.Report(1, report);
  }
  EXPECT_EQ(aggregator.Exchange().value().every_steps, 2);
}

TEST(StatsAggregator, OnceAllHaveAveragedAtTheEndTheirModelsAreEqual) {
  StatsAggregator aggregator;
  for (const MemberId id : {1, 2}) {
    aggregator.Admit(id, "pod", 0);
    aggregator.Report(id, ReportOf(1, 1, 2));
  }
  topology::v1::Report report = ReportOf(1, 1, 2);
  report.set_equal_members(1);
  for (const MemberId id : {1, 2}) aggregator.Report(id, report);
  EXPECT_GT(aggregator.ConsensusDistance(), 0) << "each averaged without the other";
  report.set_equal_members(2);
  for (const MemberId id : {1, 2}) aggregator.Report(id, report);
  EXPECT_EQ(aggregator.ConsensusDistance(), 0);
}

TEST(StatsAggregator, AnAverageOfAllMembersCountsOnce) {
  StatsAggregator aggregator;
  for (const MemberId id : {1, 2, 3, 4}) aggregator.Admit(id, "pod", 0);
  topology::v1::Report report;
  for (const int averages : {10, 30}) {
    report.set_averages(averages);
    for (const MemberId id : {1, 2, 3, 4}) aggregator.Report(id, report);
    EXPECT_EQ(aggregator.averages(), averages);
  }
}

TEST(StatsAggregator, KeepsTheLatestChangesAlone) {
  StatsAggregator aggregator;
  for (size_t i = 0; i < JobStats::kMaxChanges + 5; ++i) aggregator.AddChange({.member = i});
  const JobStats stats = StatsOf(aggregator);
  ASSERT_EQ(stats.changes.size(), JobStats::kMaxChanges);
  EXPECT_EQ(stats.changes.front().member, 5u);
}

}  // namespace
}  // namespace grapevine::coordinator
