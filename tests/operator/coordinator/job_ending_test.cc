#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;

class FinalizeTest : public JobTest {
 protected:
  void Finalize(const Worker& member, const std::string& path) {
    Apply({.finalize = Directives::ToMember{member.id, path}});
  }
  // Answers that the weights are final. The estimated time of an evaluation is 0, so it is not
  // shared with other members.
  void AnswerFinalize(const Worker& member, const std::string& error = "") {
    WorkerMessage answer;
    answer.mutable_finalized()->set_id(member.Last(HubMessage::kFinalize).finalize().id());
    answer.mutable_finalized()->set_test_samples(50);
    answer.mutable_finalized()->set_error(error);
    EXPECT_TRUE(Tell(member, answer).ok());
  }
  void AnswerSlice(const Worker& member) {
    WorkerMessage answer;
    answer.mutable_slice_evaluated()->set_id(
        member.Last(HubMessage::kEvaluateSlice).evaluate_slice().id());
    answer.mutable_slice_evaluated()->set_loss_sum(25);
    answer.mutable_slice_evaluated()->set_correct(40);
    EXPECT_TRUE(Tell(member, answer).ok());
  }
  void AnswerCheckpoint(const Worker& member, const std::string& error = "") {
    WorkerMessage answer;
    answer.mutable_checkpoint_written()->set_id(
        member.Last(HubMessage::kWriteCheckpoint).write_checkpoint().id());
    answer.mutable_checkpoint_written()->set_error(error);
    EXPECT_TRUE(Tell(member, answer).ok());
  }
};

TEST_F(JobTest, NotesHowTheMembersMet) {
  using Way = api::Meeting::Way;
  for (const auto& [second_equal, way] :
       {std::pair(2, Way::kTree), {0, Way::kExchanges}, {1, Way::kNone}}) {
    Make(Config());
    const std::vector<Worker> members = Admit(2);
    Apply({.finish = true});
    clock_.Advance(3s);
    for (const Worker& member : members) {
      WorkerMessage message;
      message.mutable_report()->set_settled(true);
      message.mutable_report()->set_equal_members(member.pod == "a" ? 2 : second_equal);
      message.mutable_report()->mutable_exchanges()->set_timed_out(1);
      message.mutable_report()->mutable_exchanges()->set_torn(2);
      for (int twice = 0; twice < 2; ++twice) ASSERT_TRUE(Tell(member, message).ok());
    }
    EXPECT_EQ(job_->Observe().exchanges_failed, 6);
    Apply({.idle = true, .settled = way != Way::kNone});
    const api::Meeting meeting = job_->Stats().meeting.value();
    EXPECT_EQ(meeting.way, way);
    EXPECT_EQ(meeting.seconds, 3);
    if (way == Way::kNone) {
      EXPECT_THAT(meeting.apart, ElementsAre("b"));
    }
    Apply({.leave_finish = true});
    EXPECT_FALSE(job_->Stats().meeting);
  }
}

TEST_F(FinalizeTest, TheResultWaitsForTheEvaluationAndTheCheckpoint) {
  const Worker member = Admit(1)[0];
  Finalize(member, "/c/final");
  AnswerFinalize(member);
  AnswerSlice(member);
  EXPECT_FALSE(job_->Observe().ending.final_result);
  EXPECT_TRUE(job_->Observe().ending.finalize);
  AnswerCheckpoint(member);
  const Snapshot snapshot = job_->Observe();
  ASSERT_TRUE(snapshot.ending.final_result);
  EXPECT_EQ(snapshot.ending.final_result->accuracy, 0.8);
  EXPECT_EQ(snapshot.ending.final_result->loss, 0.5);
  EXPECT_EQ(snapshot.ending.final_result->checkpoint, "/c/000000000000000.safetensors");
  EXPECT_FALSE(snapshot.ending.finalize);
}

TEST_F(FinalizeTest, AFinalizerThatReturnsIsSentOnlyWhatIsStillToDo) {
  const Worker member = Admit(1)[0];
  Finalize(member, "/c/final");
  EXPECT_THAT(Return(member).kinds(),
              ElementsAre(HubMessage::kAssign, HubMessage::kView, HubMessage::kFinalize));
  AnswerFinalize(member);
  EXPECT_THAT(Return(member).kinds(),
              ElementsAre(HubMessage::kAssign, HubMessage::kView, HubMessage::kEvaluateSlice,
                          HubMessage::kWriteCheckpoint));
}

TEST_F(FinalizeTest, AnotherCanFinalizeAfterTheFirstFailed) {
  const std::vector<Worker> members = Admit(3);
  Finalize(members[0], "");
  AnswerFinalize(members[0], "no memory");
  EXPECT_EQ(job_->Observe().ending.final_result->error, "no memory");
  EXPECT_EQ(job_->Observe().ending.finalize_errors, 1);
  Finalize(members[0], "");
  Finalize(members[1], "");
  EXPECT_EQ(job_->Observe().ending.final_result->error,
            "member " + std::to_string(members[0].id) + " has not answered");
  EXPECT_EQ(job_->Observe().ending.finalize_errors, 2);
  Publish({members[0], members[2]}, {{members[1].id, "its pod is gone"}});
  EXPECT_FALSE(job_->Observe().ending.finalize);
  EXPECT_EQ(job_->Observe().ending.finalize_errors, 2) << "it was lost";
  Finalize(members[2], "");
  AnswerFinalize(members[2]);
  AnswerSlice(members[2]);
  EXPECT_EQ(job_->Observe().ending.final_result->error, "");
}

TEST_F(FinalizeTest, OtherWeightsAreFinalWhenTheirCheckpointCannotBeWritten) {
  const Worker member = Admit(1)[0];
  Finalize(member, "/c/final");
  AnswerFinalize(member);
  AnswerCheckpoint(member, "the disk is full");
  EXPECT_FALSE(job_->Observe().ending.finalize);
  EXPECT_FALSE(job_->Observe().ending.final_result);
  EXPECT_EQ(job_->Observe().saving.unwritten->tries, 1);
}

// --- averages of all members at once ---

}  // namespace
}  // namespace grapevine::coordinator
