#include "operator/coordinator/registration.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;

TEST_F(JobTest, TellsAllOfANewSpecOnceAndThoseWhoComeLaterHaveItFromTheirAssign) {
  const Worker first = Register("a");
  JobConfig config = Config();
  job_->SetConfig(config);
  config.spec_json = "new";
  job_->SetConfig(config);
  job_->SetConfig(config);
  const Worker later = Register("b");
  ASSERT_THAT(first.kinds(), ElementsAre(HubMessage::kAssign, HubMessage::kSpecChanged));
  EXPECT_EQ(first.sink->sent()[0].assign().spec_json(), "{}");
  EXPECT_EQ(first.sink->sent()[1].spec_changed().spec_json(), "new");
  ASSERT_THAT(later.kinds(), ElementsAre(HubMessage::kAssign));
  EXPECT_EQ(later.sink->sent()[0].assign().spec_json(), "new");
}

TEST_F(JobTest, AMemberReturnsOnlyAsThePodThatItWas) {
  const Worker member = Admit(1)[0];
  Worker moved = member;
  moved.pod = "b";
  EXPECT_NE(Return(moved).id, member.id);
  const Worker back = Return(member);
  EXPECT_EQ(back.id, member.id);
  EXPECT_TRUE(member.sink->closed());
  EXPECT_FALSE(job_->OnBroken(member.id, member.sink.get(), clock_.Now())) << "that is the old one";
  EXPECT_TRUE(job_->Observe().registrants[0].connected);
}

}  // namespace
}  // namespace grapevine::coordinator
