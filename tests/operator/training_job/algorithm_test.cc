// What becomes of a job with each algorithm, over the production coordinator and decisions.

#include <algorithm>
#include <set>
#include <utility>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/decide.h"
#include "tests/operator/training_job/job_rig.h"

namespace grapevine::training_job {
namespace {

using ::testing::IsEmpty;

TEST(Algorithm, TheAlgorithmDecidesWhoExchangesWithWhom) {
  const std::pair<api::Algorithm, std::set<int>> rows[] = {{api::Algorithm::kAdPsgd, {4}},
                                                           {api::Algorithm::kDPsgd, {2}},
                                                           {api::Algorithm::kApSgd, {1, 7}},
                                                           {api::Algorithm::kAllReduce, {4}}};
  for (const auto& [algorithm, neighbours] : rows) {
    JobRig rig(8, 500);
    rig.job.spec.algorithm = algorithm;
    ASSERT_TRUE(rig.RunUntil(5s, [&] { return rig.Members().size() == 8; }));
    rig.Run(200ms);
    std::set<int> found;
    for (FakeWorker* worker : rig.Members()) found.insert(worker->view().neighbours_size());
    EXPECT_EQ(found, neighbours) << api::ToString(algorithm);
    EXPECT_THAT(rig.problems, IsEmpty());
  }
}

TEST(Algorithm, WhenTheCentreIsKilledTheNextMemberTakesItsPlace) {
  JobRig rig(4, 100);
  rig.job.spec.algorithm = api::Algorithm::kApSgd;
  for (const MemberId id : {1, 2, 3}) {
    ASSERT_TRUE(rig.RunUntil(10s, [&] { return rig.Members().size() == 4; }));
    rig.Run(1s);
    const auto members = rig.Members();
    const auto centre = std::ranges::find(members, id, &FakeWorker::member);
    ASSERT_NE(centre, members.end());
    EXPECT_EQ((*centre)->view().neighbours_size(), 3);
    EXPECT_FALSE((*centre)->has_batches());
    const int64_t samples = rig.Stats().samples;
    rig.Run(1s);
    EXPECT_GT(rig.Stats().samples, samples) << "the others train";
    if (id < 3) rig.Kill(**centre);
  }
  ASSERT_TRUE(
      rig.RunUntil(60s, [&] { return api::IsTrue(rig.job.status.conditions, api::kSucceeded); }));
  EXPECT_EQ(rig.Stats().samples, 100 * JobRig::kSamples);
  EXPECT_EQ(rig.Stats().lost, 2);
  EXPECT_TRUE(rig.Stats().meeting.value().met());
  EXPECT_THAT(rig.problems, IsEmpty());
}

}  // namespace
}  // namespace grapevine::training_job
