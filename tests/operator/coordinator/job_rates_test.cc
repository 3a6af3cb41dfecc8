#include "operator/coordinator/job_rates.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

TEST_F(JobTest, EstimatesTheRemainingTimeOnlyFromSamplesSinceTheLastStart) {
  const Worker member = Admit(1)[0];
  Apply({.grant_leases = true});
  job_->Tick(clock_.Now());
  EXPECT_EQ(job_->Stats().remaining_seconds, std::nullopt);
  ReportAllDone(member);
  ASSERT_EQ(job_->Stats().samples, 50);
  clock_.Advance(2s);
  job_->Tick(clock_.Now());
  EXPECT_EQ(job_->Observe().samples_per_second, 25);
  EXPECT_EQ(job_->Stats().remaining_seconds, 2);
  Apply({.start = membership::Start::kSeed});
  EXPECT_EQ(job_->Stats().samples_per_second, std::nullopt);
}

}  // namespace
}  // namespace grapevine::coordinator
