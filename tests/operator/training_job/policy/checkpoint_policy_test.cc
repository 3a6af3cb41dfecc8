#include "operator/training_job/policy/checkpoint_policy.h"

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/periodic_tasks.h"
#include "tests/operator/training_job/job_rig.h"
#include "tests/operator/training_job/observed_job.h"

namespace grapevine::training_job {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::SizeIs;
using Unwritten = coordinator::SavingState::Unwritten;

Observed Saving(const std::vector<MemberId>& members) {
  Observed observed = Training(members);
  observed.job.spec.checkpoint = {.path = "/c", .every_seconds = 300};
  return observed;
}

// 0 for nobody.
MemberId Asked(const Observed& observed) {
  coordinator::Directives directives;
  SchedulePeriodicTasks(observed, directives);
  return directives.write_checkpoint ? directives.write_checkpoint->member : 0;
}

TEST(CheckpointPolicy, ACheckpointThatIsNotAnsweredIsAskedOfTheNext) {
  Observed observed = Saving({3, 5});
  observed.coordinator.saving.tried_at = observed.now;
  observed.coordinator.saving.request = coordinator::Pending{.member = 3, .since = observed.now};
  observed.now += kCheckpointLimit - 1ms;
  EXPECT_EQ(Asked(observed), 0u);
  observed.now += 1ms;
  EXPECT_EQ(Asked(observed), 5u);
}

TEST(CheckpointPolicy, AfterOneThatFailedTheNextIsAskedSoonAndEverLater) {
  Observed observed = Saving({3, 5});
  observed.coordinator.saving.tried_at = observed.now;
  struct Case {
    MemberId failed;
    int32_t tries;
    Duration pause;
    MemberId next;
  };
  for (const Case& each : {Case{3, 1, 10s, 5}, Case{5, 2, 20s, 3}, Case{3, 3, 40s, 5},
                           Case{9, 6, 300s, 3}, Case{3, 1'000'000, 300s, 5}}) {
    observed.coordinator.saving.unwritten = Unwritten{.member = each.failed, .tries = each.tries};
    observed.now = *observed.coordinator.saving.tried_at + each.pause - 1ms;
    EXPECT_EQ(Asked(observed), 0u) << each.tries;
    observed.now += 1ms;
    EXPECT_EQ(Asked(observed), each.next) << each.tries;
  }
  observed.coordinator.saving.unwritten.reset();
  observed.coordinator.saving.written_by = 5;
  EXPECT_EQ(Asked(observed), 5u) << "its disk is known to work";
  observed.coordinator.saving.written_by = 4;
  EXPECT_EQ(Asked(observed), 3u) << "that one is gone";
}

TEST(CheckpointPolicy, WhatIsWrongIsToldByTheKindOfError) {
  Observed observed = Saving({3});
  EXPECT_FALSE(LastCheckpointProblem(observed)) << "nothing was tried yet";
  const auto reason = [&] { return LastCheckpointProblem(observed)->reason; };
  for (const auto& [code, expected] :
       {std::pair{absl::StatusCode::kResourceExhausted, "VolumeFull"},
        std::pair{absl::StatusCode::kPermissionDenied, "VolumeNotWritable"},
        std::pair{absl::StatusCode::kNotFound, "VolumeGone"},
        std::pair{absl::StatusCode::kDeadlineExceeded, "NoAnswer"},
        std::pair{absl::StatusCode::kUnknown, "WriteFailed"}}) {
    observed.coordinator.saving.unwritten =
        Unwritten{.pod = "job-3-0", .why = absl::Status(code, "why")};
    EXPECT_EQ(reason(), expected);
    EXPECT_THAT(LastCheckpointProblem(observed)->message,
                HasSubstr("pod job-3-0 could not write a checkpoint to /c/u: why"));
  }
  observed.coordinator.saving.unwritten.reset();
  observed.coordinator.saving.tried_at = observed.now;
  observed.coordinator.saving.request = coordinator::Pending{.member = 3, .since = observed.now};
  EXPECT_FALSE(LastCheckpointProblem(observed)) << "it is still being written";
  observed.now += kCheckpointLimit;
  EXPECT_EQ(reason(), "NoAnswer");
  observed.coordinator.saving.request.reset();
  EXPECT_FALSE(LastCheckpointProblem(observed)) << "the writer has gone";
  observed.coordinator.saving.written_at = observed.now;
  EXPECT_EQ(reason(), "");
}

TEST(CheckpointPolicy, WhatAnEarlierLeaderSaidStaysUntilMoreIsKnown) {
  Observed observed = Saving({3});
  observed.job.status.conditions = {{.type = api::kCheckpointFailing,
                                     .status = "True",
                                     .reason = "VolumeFull",
                                     .message = "no room"}};
  const auto failing = [&] {
    return *api::FindCondition(Decide(observed).status.conditions, api::kCheckpointFailing);
  };
  EXPECT_EQ(failing().status, "True");
  EXPECT_EQ(failing().message, "no room");
  observed.coordinator.saving.written_at = observed.coordinator.saving.tried_at = observed.now;
  EXPECT_EQ(failing().status, "False");
  EXPECT_EQ(Decide(observed).events.back().reason, "CheckpointRecovered");
}

TEST(CheckpointPolicy, PodsStayUntilTheMembersOfAnEarlierLeaderAreBack) {
  Observed observed = Saving({3});
  observed.job.spec.suspend = true;
  observed.pods.push_back({.name = "job-3-0", .uid = "uid-3", .state = WorkerPod::State::kRunning});
  observed.coordinator.taken_over_at = observed.now;
  coordinator::RegistrantView& member = observed.coordinator.registrants[0];
  member.connected = false;
  member.awaited = true;
  member.rules.last_report = observed.now;
  EXPECT_THAT(Decide(observed).remove, IsEmpty());
  observed.job.spec.checkpoint.path = "";
  observed.coordinator.taken_over_at.reset();
  EXPECT_THAT(Decide(observed).remove, SizeIs(1)) << "it has nothing to save";
}

// --- whole jobs ---

class CheckpointingJob : public ::testing::Test {
 protected:
  void Start(int replicas, const absl::Status& disk, int epochs = 2) {
    rig_ = std::make_unique<JobRig>(replicas, epochs);
    rig_->job.spec.checkpoint.path = "/c";
    for (auto& worker : rig_->workers) worker->disk = disk;
  }
  bool Becomes(const char* type, Duration limit) {
    return rig_->RunUntil(limit, [&] { return api::IsTrue(rig_->job.status.conditions, type); });
  }
  const api::Condition& Condition(const char* type) {
    return *api::FindCondition(rig_->job.status.conditions, type);
  }
  size_t Finalized() {
    size_t all = 0;
    for (auto& worker : rig_->workers) all += worker->finalizes.size();
    return all;
  }

  std::unique_ptr<JobRig> rig_;
};

TEST_F(CheckpointingJob, TheFinalModelIsSavedByWhoeverCan) {
  Start(3, absl::PermissionDeniedError("read-only"));
  rig_->workers[2]->disk = absl::OkStatus();
  ASSERT_TRUE(Becomes(api::kSucceeded, 20s));
  EXPECT_EQ(Condition(api::kSucceeded).reason, "Completed");
  EXPECT_EQ(Condition(api::kCheckpointFailing).status, "False");
  EXPECT_EQ(rig_->job.status.result->checkpoint, rig_->workers[2]->checkpoints.back().path());
  EXPECT_EQ(rig_->Stats().result->member, rig_->workers[2]->member()) << "of the same weights";
  EXPECT_EQ(rig_->job.status.result->samples, FakeWorker::kTestSamples);
}

TEST_F(CheckpointingJob, FailsButKeepsItsResultIfTheFinalModelCannotBeSaved) {
  Start(2, absl::ResourceExhaustedError("no room"));
  ASSERT_TRUE(Becomes(api::kFailed, 20s));
  EXPECT_EQ(Finalized(), kMostTries + 1u);
  EXPECT_EQ(Condition(api::kFailed).reason, api::kNotSaved);
  EXPECT_THAT(Condition(api::kFailed).message, HasSubstr("could not write a checkpoint to /c"));
  EXPECT_EQ(Condition(api::kCheckpointFailing).reason, "VolumeFull");
  EXPECT_EQ(rig_->job.status.result->checkpoint, "");
  EXPECT_EQ(rig_->job.status.result->accuracy, 0.97);
  EXPECT_EQ(std::ranges::count(rig_->events, api::kCheckpointFailing), 1);
}

TEST_F(CheckpointingJob, FailsWithARemedyIfTheVolumeThatTheOperatorHasChosenTakesNoCheckpoint) {
  Start(2, absl::PermissionDeniedError("not yours"));
  rig_->job.spec.path_is_chosen = true;
  ASSERT_TRUE(Becomes(api::kFailed, 20s));
  EXPECT_EQ(Condition(api::kFailed).reason, api::kNotSaved);
  EXPECT_THAT(Condition(api::kFailed).message, HasSubstr("so set checkpoint.path, or mount"));
}

TEST_F(CheckpointingJob, AStopThatSavesNothingIsReportedAsNotSaved) {
  Start(2, absl::ResourceExhaustedError("no room"), 1000);
  ASSERT_TRUE(rig_->RunUntil(20s, [&] { return rig_->Stats().samples > 0; }));
  rig_->job.metadata.annotations[api::kStopRequestedAnnotation] = "true";
  ASSERT_TRUE(Becomes(api::kFailed, 40s));
  EXPECT_EQ(Condition(api::kFailed).reason, api::kNotSaved);
  EXPECT_THAT(Condition(api::kFailed).message, HasSubstr("stopped by the user; the final model"));
}

TEST_F(CheckpointingJob, ADiskThatHangsHoldsUpTheEndButOnce) {
  Start(1, absl::DeadlineExceededError("hangs"));
  ASSERT_TRUE(Becomes(api::kFailed, kCheckpointLimit + 20s));
  EXPECT_EQ(Finalized(), 2u);
  EXPECT_EQ(Condition(api::kCheckpointFailing).reason, "NoAnswer");
}

TEST_F(CheckpointingJob, NothingIsLostByASuspension) {
  Start(3, absl::OkStatus(), 1000);
  ASSERT_TRUE(rig_->RunUntil(20s, [&] { return rig_->Stats().samples > 1000; }));
  rig_->job.spec.suspend = true;
  rig_->Run(5s);
  ASSERT_EQ(api::FindCondition(rig_->job.status.conditions, api::kSuspended)->status, "True");
  const int64_t counted = rig_->Stats().samples;
  int64_t saved = 0;
  for (auto& worker : rig_->workers) {
    for (auto& written : worker->checkpoints) saved = std::max(saved, written.progress().samples());
  }
  EXPECT_EQ(saved, counted);
}

TEST_F(CheckpointingJob, NoCheckpointIsMissedWhereNoneIsWanted) {
  Start(1, absl::UnavailableError("broken"));
  rig_->job.spec.checkpoint.path = "";
  ASSERT_TRUE(Becomes(api::kSucceeded, 20s));
  EXPECT_EQ(Condition(api::kSucceeded).reason, "Completed");
  EXPECT_EQ(Condition(api::kCheckpointFailing).status, "False");
  EXPECT_THAT(rig_->workers[0]->checkpoints, IsEmpty());
}

// A mount that is broken on one node: what others train on is there.
TEST_F(CheckpointingJob, AJoinerThatMissesTheDataSetFailsAloneWhileOthersTrain) {
  Start(2, absl::OkStatus(), 1000);
  rig_->workers[1]->paused = true;
  ASSERT_TRUE(rig_->RunUntil(5s, [&] { return rig_->Members().size() == 1; }));
  proto::WorkerMessage message;
  message.mutable_unfit()->set_reason("InvalidDataset");
  message.mutable_unfit()->set_message("/data/x: no such file");
  rig_->workers[1]->Say(rig_->coordinator, message);
  rig_->workers[1]->paused = false;
  rig_->Run(100ms);
  EXPECT_TRUE(rig_->workers[1]->refused());
  EXPECT_THAT(rig_->events, Not(Contains("Failed")));
  EXPECT_THAT(rig_->Members(), SizeIs(1));
}

TEST(CheckpointPolicy, OnlyMembersThatSeeTheFolderAreAsked) {
  Observed observed = Saving({3, 5});
  observed.now += 300s;
  observed.coordinator.registrants[0].rules.lacks_checkpoints = true;
  EXPECT_EQ(Asked(observed), 5u);
  observed.coordinator.registrants[1].rules.lacks_checkpoints = true;
  EXPECT_EQ(Asked(observed), 0u);
  EXPECT_THAT(LastCheckpointProblem(observed)->message, HasSubstr("no checkpoint is written"));
}

TEST(CheckpointPolicy, NobodyNeedsTheFolderOnceTheFinalCheckpointIsWritten) {
  Observed observed = Saving({5});
  observed.coordinator.registrants[0].rules.lacks_checkpoints = true;
  observed.coordinator.saving = {.written_at = observed.now, .tried_at = observed.now};
  observed.coordinator.ending.final_result = coordinator::EndState::Final{};
  EXPECT_EQ(LastCheckpointProblem(observed)->reason, "VolumeGone");
  observed.coordinator.ending.final_result->checkpoint = "/c/u/final";
  EXPECT_EQ(LastCheckpointProblem(observed)->reason, "");
}

TEST(CheckpointPolicy, AMemberThatSeesTheFolderFinalizesIfThereIsOne) {
  Observed observed = Saving({3, 5});
  observed.coordinator.ending = {.finish_since = observed.now, .idle = true};
  const auto finalize = [&] {
    coordinator::Directives directives;
    WindUp(observed, directives);
    return directives.finalize.value();
  };
  observed.coordinator.registrants[0].rules.lacks_checkpoints = true;
  EXPECT_EQ(finalize().member, 5u);
  EXPECT_NE(finalize().path, "");
  observed.coordinator.registrants[1].rules.lacks_checkpoints = true;
  EXPECT_EQ(finalize().path, "");
}

}  // namespace
}  // namespace grapevine::training_job
