#include "operator/coordinator/accounts.h"

#include <cmath>
#include <limits>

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

JobStats StatsOf(const Accounts& accounts) {
  JobStats stats;
  accounts.Fill(stats);
  return stats;
}

TEST(Accounts, CountsWhoJoinedLeftAndWasLost) {
  Accounts accounts;
  for (MemberId id = 1; id <= 4; ++id) accounts.Admit(id, "pod", 0);
  accounts.Leave(1, /*lost=*/true);
  accounts.Leave(2, /*lost=*/false);
  const JobStats stats = StatsOf(accounts);
  EXPECT_EQ(stats.joined, 4);
  EXPECT_EQ(stats.lost, 1);
  EXPECT_EQ(stats.left, 1);
  ASSERT_EQ(stats.members.size(), 4u);
  EXPECT_FALSE(stats.members[0].alive);
  EXPECT_TRUE(stats.members[2].alive);
}

TEST(Accounts, SaysWhatEachMemberComputesOn) {
  Accounts accounts;
  accounts.Admit(1, "a", 0);
  accounts.SetDevice(1, "NVIDIA H100, 80 GiB");
  accounts.SetDevice(2, "of nobody");
  accounts.Admit(2, "b", 0);
  accounts.Leave(1, /*lost=*/true);
  EXPECT_EQ(StatsOf(accounts).members[0].device, "NVIDIA H100, 80 GiB");
  EXPECT_EQ(StatsOf(accounts).members[1].device, "");
  accounts.SetDevice(2, std::string(1000, 'x'));
  EXPECT_EQ(StatsOf(accounts).members[1].device.size(), 100u);
}

TEST(Accounts, LatestReportReplacesTheOneBefore) {
  Accounts accounts;
  accounts.Admit(1, "a", 0);
  accounts.Admit(2, "b", 0);
  accounts.Report(1, ReportOf(10, 5, 1));
  accounts.Report(1, ReportOf(20, 7, 1));
  accounts.Report(2, ReportOf(3, 2, 1));
  const JobStats stats = StatsOf(accounts);
  EXPECT_EQ(stats.members[0].steps, 20);
  EXPECT_EQ(stats.exchanges.completed, 9);
  EXPECT_EQ(accounts.exchanges_completed(), 9);
}

TEST(Accounts, AddsUpExchangesWithEachPartner) {
  Accounts accounts;
  accounts.Admit(1, "a", 0);
  topology::v1::Report report;
  accounts.Report(1, report);
  EXPECT_FALSE(StatsOf(accounts).members[0].partners) << "an older worker does not say";
  topology::v1::Partners& partners = *report.mutable_partners();
  accounts.Report(1, report);
  EXPECT_EQ(StatsOf(accounts).members[0].partners->size(), 0u);
  partners.add_members(2);
  accounts.Report(1, report);
  EXPECT_EQ(StatsOf(accounts).members[0].partners->size(), 0u) << "one number is missing";
  partners.add_exchanges(5);
  accounts.Report(1, report);
  accounts.Report(1, report);
  EXPECT_EQ(StatsOf(accounts).members[0].partners->at(0).exchanges, 10);
  for (MemberId id = 3; id < 1000; ++id) {
    partners.set_members(0, id);
    accounts.Report(1, report);
  }
  const auto kept = *StatsOf(accounts).members[0].partners;
  EXPECT_EQ(kept.size(), MemberStats::kMostPartners);
  EXPECT_EQ(kept.back().member, 999u);
}

TEST(Accounts, TheLossIsTheMeanOverWhoeverIsThereAndHasOne) {
  Accounts accounts;
  EXPECT_TRUE(std::isnan(accounts.Loss()));
  for (MemberId id = 1; id <= 4; ++id) accounts.Admit(id, "pod", 0);
  EXPECT_TRUE(std::isnan(accounts.Loss()));
  topology::v1::Report report;
  for (const auto& [id, loss] : {std::pair{1, 1.0}, {2, 3.0}, {3, 100.0}}) {
    report.set_loss(loss);
    accounts.Report(id, report);
  }
  report.set_loss(std::numeric_limits<double>::quiet_NaN());
  accounts.Report(4, report);
  accounts.Leave(3, /*lost=*/true);
  EXPECT_EQ(accounts.Loss(), 2);
  EXPECT_EQ(StatsOf(accounts).loss, 2);
}

TEST(Accounts, KeepsWhatADepartedMemberDid) {
  Accounts accounts;
  accounts.Admit(1, "a", 0);
  accounts.Report(1, ReportOf(10, 5, 1));
  accounts.Leave(1, /*lost=*/true);
  accounts.Report(1, ReportOf(11, 6, 1));  // it was on its way
  EXPECT_EQ(StatsOf(accounts).exchanges.completed, 6);
}

TEST(Accounts, CountsThatNobodyCanHaveReachedAreCutToWhatCanBeSummed) {
  constexpr int64_t kMost = std::numeric_limits<int64_t>::max();
  Accounts accounts;
  for (MemberId id = 1; id <= 3; ++id) {
    accounts.Admit(id, "pod", 0);
    topology::v1::Report report = ReportOf(1, kMost, 1);
    report.mutable_exchanges()->set_torn(kMost);
    report.add_exchange_seconds_buckets(std::numeric_limits<uint64_t>::max());
    accounts.Report(id, report);
  }
  JobStats stats = StatsOf(accounts);
  EXPECT_EQ(stats.exchanges.completed, 3'000'000'000'000);
  EXPECT_EQ(stats.exchanges.torn, 3'000'000'000'000);
  EXPECT_EQ(stats.exchanges.seconds[0], 3'000'000'000'000u);
  EXPECT_EQ(accounts.exchanges_completed(), 3'000'000'000'000);
  for (MemberId id = 1; id <= 3; ++id) accounts.Report(id, ReportOf(1, -kMost, 1));
  stats = StatsOf(accounts);
  EXPECT_EQ(stats.exchanges.completed, 0);
  EXPECT_EQ(accounts.exchanges_completed(), 0);
}

TEST(Accounts, ConsensusDistanceFollowsFromPairDistances) {
  Accounts accounts;
  EXPECT_FALSE(accounts.ConsensusDistance().has_value());
  accounts.Admit(1, "a", 0);
  accounts.Admit(2, "b", 0);
  accounts.Report(1, ReportOf(1, 1, 2));
  accounts.Report(2, ReportOf(1, 1, 2));
  // Two models 2 apart are each 1 from their mean.
  EXPECT_NEAR(accounts.ConsensusDistance().value(), 1, 1e-12);
}

TEST(Accounts, TheExchangeIsThatOfTheSlowestLinkOfACurrentMember) {
  Accounts accounts;
  const auto report = [&](MemberId id, const char* encoding, double speed, double models) {
    topology::v1::Report each = ReportOf(100, 1, 0);
    each.set_seen_models(models);
    each.mutable_link()->set_encoding(encoding);
    each.mutable_link()->set_bytes_per_second(speed);
    accounts.Admit(id, "pod", 0);
    accounts.Report(id, each);
  };
  EXPECT_EQ(accounts.Exchange(), std::nullopt);
  report(1, "Float32", 0, 10);
  EXPECT_EQ(accounts.Exchange(), (api::ExchangeStatus{"Float32", 0, 10}));
  report(2, "Delta3", 2.44e6, 10);
  report(3, "Delta4", 5e6, 10);
  report(4, "<script>", 1, std::nan(""));
  EXPECT_EQ(accounts.Exchange(), (api::ExchangeStatus{"Delta3", 19.5, 10}));
  accounts.Leave(2, /*lost=*/false);
  EXPECT_EQ(accounts.Exchange()->encoding, "Delta4");
  for (const MemberId id : {1, 3, 4}) accounts.Leave(id, /*lost=*/false);
  EXPECT_TRUE(accounts.Exchange().has_value()) << "for the report of a run";
}

TEST(Accounts, ExchangesCountThatEndInAReportWithoutAStep) {
  Accounts accounts;
  accounts.Admit(1, "pod", 0);
  for (int second = 0; second < 400; ++second) {
    topology::v1::Report report = ReportOf(second / 5, 1, 0);
    const int models = (second + 2) / 10;
    report.set_seen_models(models);
    report.mutable_link()->set_encoding("Float32");
    accounts.Report(1, report);
  }
  EXPECT_EQ(accounts.Exchange().value().every_steps, 2);
}

TEST(Accounts, OnceAllHaveAveragedAtTheEndTheirModelsAreEqual) {
  Accounts accounts;
  for (const MemberId id : {1, 2}) {
    accounts.Admit(id, "pod", 0);
    accounts.Report(id, ReportOf(1, 1, 2));
  }
  topology::v1::Report report = ReportOf(1, 1, 2);
  report.set_equal_members(1);
  for (const MemberId id : {1, 2}) accounts.Report(id, report);
  EXPECT_GT(accounts.ConsensusDistance(), 0) << "each averaged without the other";
  report.set_equal_members(2);
  for (const MemberId id : {1, 2}) accounts.Report(id, report);
  EXPECT_EQ(accounts.ConsensusDistance(), 0);
}

TEST(Accounts, AnAverageOfAllMembersCountsOnce) {
  Accounts accounts;
  for (const MemberId id : {1, 2, 3, 4}) accounts.Admit(id, "pod", 0);
  topology::v1::Report report;
  for (const int averages : {10, 30}) {
    report.set_averages(averages);
    for (const MemberId id : {1, 2, 3, 4}) accounts.Report(id, report);
    EXPECT_EQ(accounts.averages(), averages);
  }
}

TEST(Accounts, KeepsTheLatestChangesAlone) {
  Accounts accounts;
  for (size_t i = 0; i < JobStats::kMaxChanges + 5; ++i) accounts.AddChange({.member = i});
  const JobStats stats = StatsOf(accounts);
  ASSERT_EQ(stats.changes.size(), JobStats::kMaxChanges);
  EXPECT_EQ(stats.changes.front().member, 5u);
}

}  // namespace
}  // namespace grapevine::coordinator
