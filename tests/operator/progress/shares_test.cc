#include "operator/progress/shares.h"

#include <map>
#include <random>
#include <set>

#include "gtest/gtest.h"

namespace grapevine::progress {
namespace {

TEST(SharesTest, EachMemberGetsEachPlaceOnceAndInItsEpoch) {
  for (unsigned seed = 0; seed < 300; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    const auto upto = [&](int64_t most) { return 1 + static_cast<int64_t>(random()) % most; };
    const int64_t world = 1 + upto(4);
    const int64_t ranks = upto(3);
    LedgerOptions options{.samples_per_epoch = upto(900),
                          .batch_size = upto(9),
                          .data_epochs = upto(90),
                          .step_batches = world * ranks};
    const int64_t per_epoch = options.batching().batches() / world;
    const int64_t end = upto(per_epoch / ranks * options.data_epochs) * ranks;
    const int64_t first = (upto(end / ranks) - 1) * ranks;
    options.batches = end * world;
    options.batches_before = first * world;
    Ledger ledger(options);
    std::set<MemberId> members;
    std::map<MemberId, int64_t> places;
    for (MemberId member = 1; member <= static_cast<MemberId>(world); ++member) {
      members.insert(member);
      places[member] = first;
      ledger.SetStep(member, ranks * options.batch_size);
      if (seed % 2 == 0) ledger.SetRate(member, static_cast<double>(upto(5000)));
    }
    Shares shares(ledger, members);
    while (!ledger.Finished()) {
      const auto member = static_cast<MemberId>(upto(world));
      const std::optional<Lease> lease = shares.Grant(member);
      if (!lease) continue;
      ASSERT_EQ(lease->place, places[member]);
      for (const BatchRange& range : lease->ranges) {
        ASSERT_EQ(places[member] / per_epoch, range.data_epoch);
        places[member] += range.size();
        ASSERT_EQ((places[member] - 1) / per_epoch, range.data_epoch);
      }
      ASSERT_TRUE(ledger.Report(member, lease->id, lease->batches(), Time{}).ok());
      ASSERT_TRUE(shares.Holds(members));
    }
    for (const auto& [member, place] : places) EXPECT_EQ(place, end);
  }
}

TEST(SharesTest, AMemberLeadsByFewLeasesAndAFreedBatchEndsTheDivision) {
  Ledger ledger({.samples_per_epoch = 9000, .batch_size = 1, .data_epochs = 1, .step_batches = 2});
  Shares shares(ledger, {1, 2});
  for (int64_t i = 0; i <= Shares::kMostLead; ++i) EXPECT_TRUE(shares.Grant(1));
  EXPECT_FALSE(shares.Grant(1));
  EXPECT_TRUE(shares.Grant(2));
  EXPECT_TRUE(shares.Grant(1));
  EXPECT_FALSE(shares.Holds({1, 3}));
  ledger.Release(2);
  EXPECT_FALSE(shares.Holds({1, 2}));
}

TEST(SharesTest, TheRestOfAnEpochIsDividedIntoWholeStepsOfTheOptimizer) {
  Ledger ledger({.samples_per_epoch = 40,
                 .batch_size = 1,
                 .data_epochs = 1,
                 .batches_before = 20,
                 .step_batches = 2,
                 .accumulated = 4});
  Shares shares(ledger, {1, 2});
  std::map<MemberId, int64_t> batches;
  for (MemberId member = 1; !ledger.Finished(); member = 3 - member) {
    if (const std::optional<Lease> lease = shares.Grant(member)) {
      batches[member] += lease->batches();
      ASSERT_TRUE(ledger.Report(member, lease->id, lease->batches(), Time{}).ok());
    }
  }
  EXPECT_EQ(batches, (std::map<MemberId, int64_t>{{1, 12}, {2, 8}}));
}

TEST(SharesTest, NoMemberLeadsWhatAnotherHasDoneByMoreThanAPartOfTheJob) {
  Ledger ledger({.samples_per_epoch = 40, .batch_size = 1, .data_epochs = 5, .step_batches = 2});
  Shares shares(ledger, {1, 2});
  const Lease fast = shares.Grant(1).value();
  const Lease slow = shares.Grant(2).value();
  EXPECT_EQ(fast.batches(), 100 / Shares::kParts);
  ASSERT_TRUE(ledger.Report(1, fast.id, fast.batches(), Time{}).ok());
  EXPECT_FALSE(shares.Grant(1));
  ASSERT_TRUE(ledger.Report(2, slow.id, 2, Time{}).ok());
  EXPECT_EQ(shares.Grant(1).value().batches(), 2);
}

}  // namespace
}  // namespace grapevine::progress
