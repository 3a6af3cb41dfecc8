#include "operator/coordinator/job.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST_F(JobTest, AssignsEachRegistrantAnIdOfItsOwn) {
  const Worker first = Register("a");
  const Worker second = Register("b");
  ASSERT_THAT(first.kinds(), ElementsAre(HubMessage::kAssign));
  EXPECT_EQ(first.sink->sent()[0].assign().job_uid(), "u1");
  EXPECT_EQ(first.sink->sent()[0].assign().member(), first.id);
  EXPECT_NE(first.id, second.id);
}

TEST_F(JobTest, GoesOnAboveTheIdAndEpochThatAWorkerOfThisJobPresents) {
  const auto assigned = [this](const std::string& uid, uint64_t member, uint64_t epoch) {
    topology::v1::Register registration = Registration("pod-" + uid);
    registration.set_job_uid(uid);
    registration.set_member(member);
    registration.mutable_view()->set_epoch(epoch);
    return Register(registration).id;
  };
  EXPECT_EQ(assigned("another job's", 1'000'000, 1'000'000), 1u);
  EXPECT_EQ(job_->Observe().epoch, 0u);
  EXPECT_EQ(assigned("u1", 1'000'000, 500), 1'000'001u);
  EXPECT_EQ(job_->Observe().epoch, 500u);
}

TEST_F(JobTest, CutsOffAWorkerThatDoesNotRead) {
  const auto sink = std::make_shared<NotingSink>(/*room=*/0);
  EXPECT_TRUE(job_->OnRegister(Registration("a"), sink, clock_.Now()).ok());
  EXPECT_TRUE(sink->closed());
}

TEST_F(JobTest, StopsWorkersThatRegisterAfterItsEnd) {
  const Worker early = Register("a");
  job_->StopEveryone("it is over");
  EXPECT_EQ(early.Last(HubMessage::kStop).stop().reason(), "it is over");
  const Worker late = Register("b");
  EXPECT_THAT(late.kinds(), ElementsAre(HubMessage::kStop));
  EXPECT_EQ(late.Last(HubMessage::kStop).stop().reason(), "it is over");
}

TEST_F(JobTest, TakesNoReasonThatNoConditionCouldHave) {
  for (const std::string& reason :
       {std::string(), std::string("a b"), std::string("é"), std::string(100, 'a')}) {
    WorkerMessage message;
    message.mutable_unfit()->set_reason(reason);
    EXPECT_FALSE(Tell(Register("a"), message).ok()) << reason;
    EXPECT_FALSE(job_->Observe().unfit) << reason;
  }
}

TEST_F(JobTest, AnUnfitWorkerFailsTheJobOnlyWhileItHasNoMembers) {
  WorkerMessage message;
  message.mutable_unfit()->set_reason("InvalidDataset");
  Admit(1);
  const Worker late = Register("z");
  EXPECT_FALSE(Tell(late, message).value_or(true));
  EXPECT_EQ(late.Last(HubMessage::kRefused).refused().reason(), "InvalidDataset: ");
  EXPECT_FALSE(job_->Observe().unfit);
  Make(Config());
  EXPECT_TRUE(Tell(Register("z"), message).value_or(false));
  ASSERT_TRUE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().unfit->pod, "z");
}

TEST_F(JobTest, OneWorkerSpeaksForAllThatFindTheSameFault) {
  const std::vector<Worker> members = Admit(2);
  const auto warn = [&](const Worker& member, const std::string& reason,
                        const std::string& message) {
    WorkerMessage report;
    topology::v1::Warning& warning = *report.mutable_report()->add_warnings();
    warning.set_reason(reason);
    warning.set_message(message);
    return Tell(member, report).value();
  };
  const auto found = [&] { return job_->Observe().warnings; };
  EXPECT_TRUE(warn(members[0], "SampleUnreadable", "1 sample"));
  EXPECT_FALSE(warn(members[1], "SampleUnreadable", "3 samples"));
  EXPECT_FALSE(warn(members[1], "no word", "anything"));
  ASSERT_THAT(found(), SizeIs(1));
  EXPECT_EQ(found()["SampleUnreadable"].message, "1 sample");
  EXPECT_FALSE(warn(members[0], "SampleUnreadable", "1 sample"));
  EXPECT_TRUE(warn(members[0], "SampleUnreadable", "2 samples"));
  EXPECT_EQ(found()["SampleUnreadable"].message, "2 samples");
}

TEST_F(JobTest, ForgetsAWaitingWorkerWhoseStreamBreaksBeforeItHasBuilt) {
  const Worker early = Register("a");
  const Worker built = Build("b");
  EXPECT_FALSE(job_->OnBroken(early.id, early.sink.get(), clock_.Now()));
  EXPECT_EQ(Tell(early, BuiltMessage()).status().code(), absl::StatusCode::kNotFound);
  EXPECT_TRUE(job_->OnBroken(built.id, built.sink.get(), clock_.Now()));
  const Snapshot snapshot = job_->Observe();
  ASSERT_THAT(snapshot.registrants, SizeIs(1));
  EXPECT_FALSE(snapshot.registrants[0].connected);
  EXPECT_EQ(snapshot.registrants[0].rules.broken_since, clock_.Now());
}

TEST_F(JobTest, CountsWhatALeaverReportsUntilItsStreamBreaks) {
  const std::vector<Worker> members = Admit(2);
  Apply({.grant_leases = true});
  Publish({members[1]}, {{members[0].id, "its pod is being deleted"}});
  EXPECT_EQ(members[0].Last(HubMessage::kView).view().neighbours_size(), 0);
  EXPECT_THAT(job_->Observe().registrants, SizeIs(1));
  EXPECT_THAT(job_->Observe().departed, SizeIs(1));
  ReportAllDone(members[0]);
  EXPECT_GT(job_->Observe().samples, 0);
  EXPECT_FALSE(job_->OnBroken(members[0].id, members[0].sink.get(), clock_.Now()));
  EXPECT_THAT(job_->Observe().departed, IsEmpty());
}

TEST_F(JobTest, SendsAMemberThatReturnsWhatItHasNotAnswered) {
  const std::vector<Worker> members = Admit(2);
  const MemberId asked = members[0].id;
  Apply({.evaluate = asked, .write_checkpoint = Directives::ToMember{asked, "/c/1"}});
  const Worker back = Return(members[0]);
  EXPECT_THAT(back.kinds(), ElementsAre(HubMessage::kAssign, HubMessage::kView,
                                        HubMessage::kEvaluate, HubMessage::kWriteCheckpoint));
  EXPECT_EQ(back.Last(HubMessage::kEvaluate).evaluate().id(),
            members[0].Last(HubMessage::kEvaluate).evaluate().id());
  EXPECT_EQ(back.Last(HubMessage::kWriteCheckpoint).write_checkpoint().path(),
            "/c/000000000000000.safetensors");
  EXPECT_THAT(Return(members[1]).kinds(), ElementsAre(HubMessage::kAssign, HubMessage::kView));
}

TEST_F(JobTest, DropsTheRequestsToAMemberThatLeaves) {
  const std::vector<Worker> members = Admit(2);
  const MemberId asked = members[0].id;
  Apply({.evaluate = asked, .write_checkpoint = Directives::ToMember{asked, "/c/1"}});
  Publish({members[1]}, {{asked, "its pod is gone"}});
  EXPECT_FALSE(job_->Observe().evaluation.request);
  EXPECT_EQ(job_->Observe().evaluation.ended_at, clock_.Now());
  EXPECT_TRUE(job_->Observe().saving.request) << "it may have the last copy";
  Apply({.release = {asked}});
  EXPECT_FALSE(job_->Observe().saving.request);
  EXPECT_FALSE(job_->Observe().saving.unwritten) << "nothing was wrong with the volume";
}

TEST_F(JobTest, TrainsAgainAfterItsEndIsCancelledButNotAfterAStop) {
  EXPECT_EQ(job_->Stats().stage, Stage::kWaiting);
  const Worker member = Admit(1)[0];
  for (int ends = 1; ends <= 2; ++ends) {
    EXPECT_EQ(job_->Stats().stage, Stage::kTraining);
    Apply({.finish = true});
    Apply({.finish = true});
    EXPECT_EQ(job_->Stats().stage, Stage::kFinishing);
    EXPECT_THAT(member.kinds(), testing::Contains(HubMessage::kFinish).Times(ends));
    Apply({.leave_finish = true});
  }
  Apply({.finish = true, .stop = "done"});
  Apply({.leave_finish = true});
  EXPECT_EQ(job_->Stats().stage, Stage::kDone);
}

}  // namespace
}  // namespace grapevine::coordinator
