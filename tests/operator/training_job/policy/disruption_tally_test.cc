#include "operator/training_job/policy/disruption_tally.h"

#include "gtest/gtest.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

TEST(DisruptionTally, CountsEachPodOnceAndNeverFalls) {
  DisruptionTally tally;
  const auto taken = [](int slot, int incarnation) {
    WorkerPod pod = Pod(slot, incarnation, WorkerPod::State::kTerminating);
    pod.disrupted = true;
    return pod;
  };
  EXPECT_EQ(tally.Count({Pod(0, 0)}, 0), 0);
  EXPECT_EQ(tally.Count({taken(0, 0)}, 0), 1);
  EXPECT_EQ(tally.Count({taken(0, 0)}, 0), 1) << "the cache shows an old status";
  EXPECT_EQ(tally.Count({Pod(0, 0)}, 1), 1);
  EXPECT_EQ(tally.Count({taken(0, 0)}, 1), 1) << "its node came back and is lost again";
  EXPECT_EQ(tally.Count({}, 1), 1);
  EXPECT_EQ(tally.Count({taken(0, 1), taken(1, 0)}, 1), 3);
  EXPECT_EQ(tally.Count({taken(1, 0)}, 3), 3);
  EXPECT_EQ(tally.Count({taken(1, 0), taken(2, 0)}, 3), 4);
}

TEST(DisruptionTally, ANewLeaderCountsNothingTwice) {
  struct Case {
    int32_t in_status;
    size_t there;
    int32_t total;
  };
  WorkerPod taken = Pod(0, 0, WorkerPod::State::kFailed);
  taken.disrupted = true;
  for (const Case& each : {Case{0, 0, 0}, Case{7, 0, 7}, Case{7, 1, 7}, Case{0, 1, 1}}) {
    DisruptionTally tally;
    const std::vector<WorkerPod> there(each.there, taken);
    EXPECT_EQ(tally.Count(there, each.in_status), each.total);
    EXPECT_EQ(tally.Count(there, each.in_status), each.total);
  }
}

}  // namespace
}  // namespace grapevine::training_job
