#include "cli/slurm/scontrol.h"

#include "gtest/gtest.h"

namespace grapevine::slurm {
namespace {

TEST(Slurm, OnlyAPreemptedJobOfAnOlderSlurmWaits) {
  const char* preempted = "Requeue=1\n   PreemptEligibleTime=1700000000 PreemptTime=1700000100\n";
  EXPECT_TRUE(MustWaitForRequeue(preempted, "slurm-wlm 22.05.8\n"));
  EXPECT_TRUE(MustWaitForRequeue(preempted, "slurm 23.11.10\n"));
  EXPECT_TRUE(MustWaitForRequeue(preempted, ""));
  EXPECT_FALSE(MustWaitForRequeue(preempted, "slurm 24.05.0\n"));
  EXPECT_FALSE(MustWaitForRequeue(preempted, "slurm 25.05.1\n"));
  for (const char* other : {"PreemptEligibleTime=1700000000 PreemptTime=None", "Requeue=1", "",
                            "Requeue=0 PreemptTime=1700000100"}) {
    EXPECT_FALSE(MustWaitForRequeue(other, "slurm 23.11.10\n")) << other;
  }
}

}  // namespace
}  // namespace grapevine::slurm
