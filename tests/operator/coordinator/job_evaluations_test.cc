#include "operator/coordinator/job_evaluations.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::SizeIs;

TEST_F(JobTest, IgnoresAnswersNobodyAskedFor) {
  const std::vector<Worker> members = Admit(2);
  Apply({.evaluate = members[0].id});
  WorkerMessage answer;
  answer.mutable_evaluated()->set_id(members[0].Last(HubMessage::kEvaluate).evaluate().id());
  EXPECT_FALSE(Tell(members[1], answer).value()) << "another was asked";
  answer.mutable_evaluated()->set_id(answer.evaluated().id() + 1);
  EXPECT_FALSE(Tell(members[0], answer).value()) << "it was asked for something else";
  EXPECT_TRUE(job_->Observe().evaluation.request);
  answer.mutable_evaluated()->set_id(answer.evaluated().id() - 1);
  EXPECT_TRUE(Tell(members[0], answer).value());
  EXPECT_FALSE(job_->Observe().evaluation.request);
  EXPECT_FALSE(Tell(members[0], answer).value()) << "it is answered";
  EXPECT_THAT(job_->Stats().evaluations, SizeIs(1));
}

TEST_F(JobTest, AnUnansweredEvaluationCountsAsLongAsItWasWaitedFor) {
  const std::vector<Worker> members = Admit(2);
  Apply({.evaluate = members[0].id});
  clock_.Advance(40s);
  job_->Forgive(10s);
  EXPECT_EQ(job_->Observe().evaluation.request->since, clock_.Now() - 30s);
  Apply({.evaluate = members[1].id});
  EXPECT_EQ(job_->Observe().evaluation.took, 30s);
  EXPECT_EQ(job_->Observe().evaluation.request->member, members[1].id);
}

}  // namespace
}  // namespace grapevine::coordinator
