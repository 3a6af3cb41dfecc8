#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST_F(JobTest, CountsFailedCheckpointsUntilThereIsMoreToLose) {
  const Worker member = Admit(1)[0];
  for (int32_t tries = 1; tries <= 2; ++tries) {
    Apply({.write_checkpoint = Directives::ToMember{member.id, "/c/1"}});
    WorkerMessage answer;
    topology::v1::CheckpointWritten& written = *answer.mutable_checkpoint_written();
    written.set_id(member.Last(HubMessage::kWriteCheckpoint).write_checkpoint().id());
    written.set_error("the disk is full");
    EXPECT_TRUE(Tell(member, answer).value());
    EXPECT_EQ(job_->Observe().saving.unwritten->tries, tries);
  }
  Apply({.write_checkpoint = Directives::ToMember{member.id, "/c/1"}});
  Apply({.write_checkpoint = Directives::ToMember{member.id, "/c/1"}});
  EXPECT_EQ(job_->Observe().saving.unwritten->tries, 3);
  EXPECT_EQ(job_->Observe().saving.unwritten->why.code(), absl::StatusCode::kDeadlineExceeded);
  Apply({.recall_leases = true});
  EXPECT_EQ(job_->Observe().saving.unwritten->tries, 0);
}

TEST_F(JobTest, FrozenTensorsAreSeparateUnlessCheckpointsAreSelfContained) {
  for (const bool self_contained : {false, true}) {
    JobConfig config = Config();
    config.self_contained = self_contained;
    Make(config);
    const Worker member = Admit(1).front();
    Apply({.write_checkpoint = Directives::ToMember{member.id, "/c/1"}});
    EXPECT_NE(member.Last(HubMessage::kWriteCheckpoint).write_checkpoint().separate_frozen(),
              self_contained);
  }
}

// The first member has a script's result, and is asked for the final checkpoint. The last cannot
// access checkpoints.
class FinalCheckpointCopyTest : public JobTest {
 protected:
  void SetUp() override {
    JobConfig config = Config();
    config.scripted = true;
    Make(config);
    WorkerMessage built = BuiltMessage();
    built.mutable_built()->mutable_script()->set_batch_size(10);
    built.mutable_built()->mutable_script()->set_step_samples(10);
    built.mutable_built()->mutable_script()->set_data_epochs(1);
    for (const std::string pod : {"a", "b", "c", "d", "e"}) {
      topology::v1::Register registration = Registration(pod);
      registration.set_lacks_checkpoints(pod == "e");
      members_.push_back(Register(registration));
      ASSERT_TRUE(Tell(members_.back(), built).ok());
    }
    Publish(members_);
    Apply({.finish = true});
    Apply({.finalize = Directives::ToMember{members_[0].id, "/c/1"}});
    WorkerMessage finalized;
    finalized.mutable_finalized()->set_id(members_[0].Last(HubMessage::kFinalize).finalize().id());
    ASSERT_TRUE(Tell(members_[0], finalized).ok());
  }
  topology::v1::WriteCheckpoint RequestTo(size_t member) const {
    return members_[member].Last(HubMessage::kWriteCheckpoint).write_checkpoint();
  }
  void Answer(size_t member, const std::string& error, uint64_t offered_bytes = 0) {
    WorkerMessage answer;
    answer.mutable_checkpoint_written()->set_id(RequestTo(member).id());
    answer.mutable_checkpoint_written()->set_error(error);
    answer.mutable_checkpoint_written()->mutable_offered()->set_bytes(offered_bytes);
    EXPECT_TRUE(Tell(members_[member], answer).value());
  }
  bool ScriptWaitsAfter(Duration time) {
    for (; time > 0s; time -= 1s) {
      clock_.Advance(1s);
      job_->Tick(clock_.Now());
    }
    return members_[0].Last(HubMessage::kProgress).progress().awaits_checkpoint();
  }

  std::vector<Worker> members_;
};

TEST_F(FinalCheckpointCopyTest, TheNextMemberWritesItIfOneIsLostMeanwhile) {
  Answer(0, "full", /*offered_bytes=*/5);
  EXPECT_EQ(RequestTo(3).source().address(), "a:1");
  Publish({members_[0], members_[1], members_[2], members_[4]}, {{.id = members_[3].id}});
  EXPECT_EQ(RequestTo(2).state().bytes(), 5);
  EXPECT_TRUE(ScriptWaitsAfter(1s));
  Answer(2, "");
  EXPECT_FALSE(ScriptWaitsAfter(1s));
  EXPECT_EQ(job_->Observe().ending.final_result->checkpoint, "/c/000000000000000.safetensors");
  EXPECT_EQ(job_->Observe().ending.final_result->pod, "a");
}

TEST_F(FinalCheckpointCopyTest, TheScriptGoesOnAfterTwoOthersHaveFailed) {
  Answer(0, "full", /*offered_bytes=*/5);
  Answer(3, "full");
  Answer(2, "full");
  EXPECT_FALSE(ScriptWaitsAfter(1s));
  EXPECT_EQ(job_->Observe().ending.final_result->checkpoint, "");
  EXPECT_EQ(job_->Observe().saving.unwritten->tries, 1) << "a new chief would still try";
}

TEST_F(FinalCheckpointCopyTest, ARegularCheckpointMeanwhileIsNotTheFinalOne) {
  Answer(0, "full", /*offered_bytes=*/5);
  Apply({.write_checkpoint = Directives::ToMember{members_[3].id, "/c/2"}});
  EXPECT_FALSE(RequestTo(3).has_source());
  Answer(3, "");
  EXPECT_EQ(job_->Observe().ending.final_result->checkpoint, "");
}

TEST_F(FinalCheckpointCopyTest, TheScriptGoesOnIfTheOtherDiskHangs) {
  Answer(0, "full", /*offered_bytes=*/5);
  EXPECT_TRUE(ScriptWaitsAfter(Ending::kCopyLimit - 1s));
  EXPECT_FALSE(ScriptWaitsAfter(1s));
}

TEST_F(FinalCheckpointCopyTest, NobodyIsAskedIfTheStateIsNotOffered) {
  Answer(0, "full");
  EXPECT_FALSE(job_->Observe().saving.request);
}

TEST_F(JobTest, TheProgressOfAStateTransferIsShownUntilTheWorkerIsReady) {
  const Worker worker = Build("a");
  WorkerMessage message;
  topology::v1::Transfer& transfer = *message.mutable_report()->mutable_transfer();
  transfer.set_bytes_done(62'000'000);
  transfer.set_bytes(14'000'000'000);
  transfer.set_remaining_seconds(1124);
  EXPECT_TRUE(Tell(worker, message).value());
  EXPECT_FALSE(Tell(worker, message).value());
  EXPECT_EQ(job_->Observe().registrants[0].transfer,
            "state transfer to a: 62 of 14000 MB, about 19 min left");
  transfer.set_kind(topology::v1::Transfer::KIND_FROM_CHECKPOINT);
  EXPECT_TRUE(Tell(worker, message).value());
  EXPECT_EQ(job_->Observe().registrants[0].transfer,
            "a reads a checkpoint: 62 of 14000 MB, about 19 min left");
  Publish({worker});
  EXPECT_EQ(job_->Observe().registrants[0].transfer, "");
}

TEST_F(JobTest, AWorkerThatCannotBecomeReadyCanWarn) {
  WorkerMessage message;
  message.mutable_report()->add_warnings()->set_reason("StateTransferFailed");
  EXPECT_TRUE(Tell(Build("a"), message).value());
  EXPECT_TRUE(job_->Observe().warnings.contains("StateTransferFailed"));
}

TEST_F(JobTest, ARosterBeginsAtTheProgressOfTheCheckpointThatItLoaded) {
  const auto name = [this](const std::string& path, int64_t batches) {
    WorkerMessage message = BuiltMessage();
    *message.mutable_built()->mutable_checkpoint() = Named(path, batches);
    EXPECT_TRUE(Tell(Register(path), message).ok());
  };
  name("/c/20", 2);
  const Directives begin{.start = membership::Start::kCheckpoint,
                         .start_checkpoint = job_->Observe().checkpoint};
  name("/c/30", 3);
  Apply(begin);
  EXPECT_EQ(begin.start_checkpoint, "/c/20");
  EXPECT_EQ(job_->Observe().samples, 20);
  EXPECT_EQ(job_->Observe().checkpoint, "/c/30");
  EXPECT_EQ(job_->Stats().samples_before, 20);
  Apply({.start = membership::Start::kCheckpoint, .start_checkpoint = "/c/unknown"});
  EXPECT_TRUE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().samples, 20);
  EXPECT_EQ(job_->Stats().samples_before, 20);
}

TEST_F(JobTest, AStartThatLosesProgressIsAWarningOfTheJob) {
  const auto warning_after = [this](const std::string& pod, const topology::v1::Checkpoint& found) {
    WorkerMessage message = BuiltMessage();
    *message.mutable_built()->mutable_checkpoint() = found;
    const Worker worker = Register(pod);
    EXPECT_TRUE(Tell(worker, message).ok());
    Apply(
        {.start = found.path().empty() ? membership::Start::kSeed : membership::Start::kCheckpoint,
         .start_checkpoint = found.path(),
         .publish =
             Publication{.graph = *graph::Graph::MakeComplete({{worker.id, api::Side::kActive}})}});
    return job_->Stats().warnings;
  };
  EXPECT_THAT(warning_after("a", {}), IsEmpty()) << "its first start";
  topology::v1::Checkpoint older = Named("/c/20", 2);
  older.set_skipped("/c/30 is cut");
  EXPECT_THAT(warning_after("b", older)["CheckpointUnreadable"],
              testing::EndsWith(": /c/30 is cut"));
  EXPECT_THAT(warning_after("c", {})["StartedAnew"], testing::HasSubstr("from the beginning"));
}

TEST_F(JobTest, AWriterHasTimeWhileItMakesProgressAndForItsFlush) {
  const Worker worker = Build("a");
  Publish({worker});
  Apply({.write_checkpoint = Directives::ToMember{worker.id, "/c/0"}});
  const Time asked = clock_.Now();
  const auto limit_runs_from = [&](Duration later, int64_t bytes) {
    clock_.Advance(later);
    WorkerMessage message;
    message.mutable_report()->set_checkpoint_bytes(bytes);
    EXPECT_TRUE(Tell(worker, message).ok());
    return job_->Observe().saving.request->since - asked;
  };
  EXPECT_EQ(limit_runs_from(100s, 1000), 100s);
  EXPECT_EQ(limit_runs_from(100s, 1000), 100s);
  EXPECT_EQ(limit_runs_from(100s, 20'000'000'000), 1000s);
}

TEST_F(JobTest, TheLastCheckpointWaitsLongForAScriptThatIsBusy) {
  const Worker worker = Build("a");
  Publish({worker});
  Apply({.write_checkpoint = Directives::ToMember{worker.id, "/c/0"}});
  const Time asked = clock_.Now();
  const auto limit_runs_from = [&](Duration later) {
    clock_.Advance(later);
    WorkerMessage message;
    message.mutable_report()->set_awaits_script(true);
    EXPECT_TRUE(Tell(worker, message).ok());
    return job_->Observe().saving.request->since - asked;
  };
  EXPECT_EQ(limit_runs_from(100s), 0s);
  Apply({.recall_leases = true});
  EXPECT_EQ(limit_runs_from(100s), 200s);
  EXPECT_EQ(limit_runs_from(1000s), 600s);
}

class UnreadableTest : public JobTest {
 protected:
  // Adds a waiting worker that has found the checkpoint `path`, and tells it to load that.
  Worker Loads(const std::string& pod, const std::string& path, int64_t batches) {
    Worker worker = Register(pod);
    WorkerMessage message = BuiltMessage();
    *message.mutable_built()->mutable_checkpoint() = Named(path, batches);
    EXPECT_TRUE(Tell(worker, message).ok());
    Apply({.assign = {{worker.id, membership::Role::kCheckpoint, path, ""}}});
    return worker;
  }
  void Fails(const Worker& worker, const std::string& path,
             const topology::v1::Checkpoint& instead = {}) {
    WorkerMessage message;
    message.mutable_unreadable()->set_checkpoint_path(path);
    message.mutable_unreadable()->set_reason(path + " ends at byte 9");
    *message.mutable_unreadable()->mutable_instead() = instead;
    EXPECT_TRUE(Tell(worker, message).ok());
  }
};

TEST_F(UnreadableTest, AnOlderOneIsNextOnceNobodyIsAboutToLoadTheNewest) {
  const Worker first = Loads("a", "/c/30", 3);
  const Worker second = Loads("b", "/c/30", 3);
  Fails(first, "/c/30", Named("/c/20", 2));
  EXPECT_EQ(job_->Observe().checkpoint, "/c/30") << "the other may be able to";
  Fails(second, "/c/30", Named("/c/20", 2));
  EXPECT_EQ(job_->Observe().checkpoint, "/c/20");
  EXPECT_FALSE(job_->Observe().unfit);
  Loads("c", "/c/30", 3);
  EXPECT_EQ(job_->Observe().checkpoint, "/c/20") << "it is not named again";
}

TEST_F(UnreadableTest, ItIsNextTooWhenTheLastThatWasAboutToLoadItIsGone) {
  const Worker first = Loads("a", "/c/30", 3);
  const Worker second = Loads("b", "/c/30", 3);
  Fails(first, "/c/30", Named("/c/20", 2));
  Apply({.forget = {{second.id, "its pod is gone"}}});
  EXPECT_EQ(job_->Observe().checkpoint, "/c/20");
}

TEST_F(UnreadableTest, TheJobCannotGoOnWhenNoneIsLeft) {
  const Worker only = Loads("a", "/c/30", 3);
  Fails(only, "/c/20");
  EXPECT_EQ(job_->Observe().checkpoint, "/c/30") << "nobody was told to load that one";
  Fails(only, "/c/30");
  ASSERT_TRUE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().unfit->reason, "InvalidCheckpoint");
  EXPECT_EQ(job_->Observe().unfit->message,
            "no checkpoint can be loaded; last error: /c/30 ends at byte 9");
}

TEST_F(UnreadableTest, AResumedJobFailsIfNoWorkerFindsItsCheckpoint) {
  const Worker first = Loads("a", "", 0);
  const Worker second = Loads("b", "", 0);
  Fails(first, "");
  EXPECT_FALSE(job_->Observe().unfit);
  Fails(second, "");
  ASSERT_TRUE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().unfit->reason, "InvalidCheckpoint");
}

TEST_F(UnreadableTest, AResumedJobUsesACheckpointThatIsFoundLater) {
  Fails(Loads("a", "", 0), "", Named("/c/20", 2));
  EXPECT_FALSE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().checkpoint, "/c/20");
}

TEST_F(UnreadableTest, OnlyCheckpointsInTheJobsFolderCount) {
  for (const char* path : {"/d/30", "/c/../d/30", "/c/d/30", "/c30", "30"}) {
    Loads(path, path, 3);
    EXPECT_EQ(job_->Observe().checkpoint, "") << path;
  }
  Fails(Loads("a", "/c/30", 3), "/c/30", Named("/d/20", 2));
  EXPECT_EQ(job_->Observe().checkpoint, "");
}

// --- the end of training ---

TEST_F(JobTest, ACheckpointIsNamedAfterTheSamplesThatItRecords) {
  const Worker member = Admit(1)[0];
  Apply({.grant_leases = true});
  ReportAllDone(member);
  Apply({.write_checkpoint = {{member.id, "/c/000000000000010.safetensors"}}});
  const auto request = member.Last(HubMessage::kWriteCheckpoint).write_checkpoint();
  EXPECT_EQ(request.progress().samples(), 50);
  EXPECT_EQ(request.path(), "/c/000000000000050.safetensors");
}

}  // namespace
}  // namespace grapevine::coordinator
