#include "operator/coordinator/job_leasing.h"

#include <limits>

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

TEST_F(JobTest, LearnsFromTheFirstScriptHowTheJobTrains) {
  Make({.uid = "u1", .spec_json = "{}", .scripted = true});
  int pods = 0;
  const auto refusal = [&](int64_t batch_size, int64_t data_epochs) -> std::string {
    const Worker worker = Register(std::to_string(++pods));
    WorkerMessage message = BuiltMessage();
    if (batch_size != 0) {
      message.mutable_built()->mutable_script()->set_batch_size(batch_size);
      message.mutable_built()->mutable_script()->set_step_samples(batch_size);
      message.mutable_built()->mutable_script()->set_data_epochs(data_epochs);
    }
    const bool taken = Tell(worker, message).ok();
    EXPECT_EQ(worker.sink->sent().back().has_refused(), !taken);
    return worker.sink->sent().back().refused().reason();
  };
  EXPECT_EQ(refusal(0, 0), "this worker trains a built-in model, but the job runs a script");
  EXPECT_EQ(refusal(1'000'001, 2),
            "the script's batch size must be from 1 to 1000000, got 1000001");
  EXPECT_EQ(refusal(10, 0), "the script's epochs must be from 1 to 100000, got 0");
  EXPECT_EQ(job_->Stats().total_data_epochs, 0);
  EXPECT_EQ(refusal(10, 3), "");
  EXPECT_EQ(job_->Stats().total_data_epochs, 3);
  EXPECT_EQ(job_->Stats().samples_total, 300);
  EXPECT_EQ(refusal(20, 3), "");
  EXPECT_EQ(refusal(10, 4), "the script trains 4 epochs, the job 3");
  EXPECT_EQ(refusal(10, 3), "");
}

TEST_F(JobTest, ANewCoordinatorTellsAScriptWithOtherBatchesThoseOfTheRecord) {
  JobRecord before{.last_epoch = 1};
  before.progress = {.samples = 30, .done = {{0, 0, 3}}, .batching = {100, 10}};
  Make({.uid = "u1", .spec_json = "{}", .scripted = true}, before);
  const Worker worker = Register("a");
  WorkerMessage message = BuiltMessage();
  topology::v1::Script& script = *message.mutable_built()->mutable_script();
  script.set_batch_size(4);
  script.set_step_samples(4);
  script.set_data_epochs(1);
  ASSERT_TRUE(Tell(worker, message).ok());
  Apply({.assign = {{.id = worker.id, .role = membership::Role::kSeed}}});
  EXPECT_EQ(worker.Last(HubMessage::kStart).start().batching().batch_size(), 10);
  const progress::Progress after = job_->Record().progress.value_or(progress::Progress());
  EXPECT_EQ(after.samples, 30);
  EXPECT_EQ(after.batching, (api::Batching{100, 10}));
}

TEST_F(JobTest, RefusesAnotherWorldSizeAndWorkersWithTheSameInputs) {
  Make({.uid = "u1", .spec_json = "{}", .scripted = true, .world_size = 3});
  WorkerMessage built = BuiltMessage();
  topology::v1::Script& script = *built.mutable_built()->mutable_script();
  script.set_batch_size(4);
  script.set_step_samples(4);
  script.set_data_epochs(1);
  EXPECT_EQ(Tell(Register("old"), built).status().message(), "its world size is 1, the job's is 3");
  script.set_world_size(3);
  const std::vector<Worker> workers{Register("a"), Register("b"), Register("c")};
  for (const Worker& worker : workers) ASSERT_TRUE(Tell(worker, built).ok());
  Publish(workers);
  const auto fails_after = [&](const Worker& worker, const char* inputs) {
    WorkerMessage message;
    message.mutable_report()->set_inputs(inputs);
    EXPECT_TRUE(Tell(worker, message).ok());
    return job_->Observe().unfit.value_or(Snapshot::Unfit()).reason;
  };
  EXPECT_EQ(fails_after(workers[0], "1"), "");
  EXPECT_EQ(fails_after(workers[1], "2"), "");
  EXPECT_EQ(fails_after(workers[2], "1"), "SameData");
}

class ResumedJobTest : public JobTest {
 protected:
  ResumedJobTest() {
    Make({.uid = "u1", .spec_json = "{}", .scripted = true, .checkpoint_folder = "/c/"});
  }

  // A worker with a loop over so many steps, which has found the final checkpoint of 600.
  Worker BuildWithSteps(int64_t steps) {
    Worker worker = Register("a");
    WorkerMessage message = BuiltMessage(steps);
    topology::v1::Script& script = *message.mutable_built()->mutable_script();
    script.set_batch_size(1);
    script.set_step_samples(1);
    script.set_data_epochs(1);
    topology::v1::Checkpoint& checkpoint = *message.mutable_built()->mutable_checkpoint();
    checkpoint.set_path("/c/600");
    checkpoint.mutable_progress()->set_samples(600);
    checkpoint.mutable_progress()->set_data_epoch(1);
    checkpoint.mutable_progress()->mutable_batching()->set_samples(600);
    checkpoint.mutable_progress()->mutable_batching()->set_batch_size(1);
    EXPECT_TRUE(Tell(worker, message).ok());
    return worker;
  }
  void Start(const Worker& worker, const std::string& checkpoint) {
    Directives directives;
    directives.start = membership::Start::kCheckpoint;
    directives.start_checkpoint = checkpoint;
    Apply(directives);
    Publish({worker});
    Apply({.grant_leases = true});
  }
};

TEST_F(ResumedJobTest, MoreStepsContinueAfterTheLastOne) {
  const Worker worker = BuildWithSteps(2000);
  Start(worker, "/c/600");
  EXPECT_FALSE(job_->Observe().unfit);
  EXPECT_EQ(job_->Observe().samples, 600);
  ASSERT_TRUE(worker.Last(HubMessage::kLease).has_lease());
  EXPECT_GE(worker.Last(HubMessage::kLease).lease().ranges(0).first_batch(), 600);
}

TEST_F(ResumedJobTest, FewerStepsFailTheJobBeforeItStarts) {
  const Worker worker = BuildWithSteps(500);
  EXPECT_FALSE(job_->Observe().unfit) << "the file may turn out to be damaged";
  Start(worker, "/c/600");
  EXPECT_FALSE(worker.Last(HubMessage::kLease).has_lease());
  const auto unfit = job_->Observe().unfit.value_or(Snapshot::Unfit());
  EXPECT_EQ(unfit.reason, "InvalidCheckpoint");
  EXPECT_EQ(unfit.message,
            "the job cannot continue from /c/600: it has reached batch 600, but the job now has "
            "only 500; give at least as many steps, or start a new job");
}

TEST_F(ResumedJobTest, NothingIsTrainedWithACheckpointWhoseProgressIsNotKnown) {
  const Worker worker = BuildWithSteps(2000);
  Start(worker, "/c/other");
  EXPECT_TRUE(job_->Observe().unfit);
  EXPECT_FALSE(worker.Last(HubMessage::kLease).has_lease());
}

TEST_F(ResumedJobTest, TheNextWorkerMayHaveMoreStepsOnceAllAreGone) {
  const Worker first = BuildWithSteps(1000);
  Start(first, "/c/600");
  job_->OnBroken(first.id, first.sink.get(), clock_.Now());
  Publish({}, {{first.id, "the job is suspended"}});
  Start(BuildWithSteps(2000), "/c/600");
  EXPECT_EQ(job_->Observe().samples, 600);
  EXPECT_EQ(job_->Observe().samples_total, 2000);
}

TEST_F(JobTest, RefusesAScriptWhereABuiltInModelTrains) {
  const Worker worker = Register("a");
  WorkerMessage message = BuiltMessage();
  message.mutable_built()->mutable_script()->set_batch_size(10);
  message.mutable_built()->mutable_script()->set_step_samples(10);
  EXPECT_FALSE(Tell(worker, message).ok());
  EXPECT_EQ(worker.Last(HubMessage::kRefused).refused().reason(),
            "this worker runs a script, but the job's spec.training names a built-in model");
}

TEST_F(JobTest, FailsIfTwoWorkersHaveDataOfDifferentLengths) {
  for (const int64_t samples : {46, 1000}) {
    for (const bool same_model : {true, false}) {
      Make({.uid = "u1", .spec_json = "{}", .batch_size = 10, .data_epochs = 2});
      ASSERT_TRUE(Tell(Register("a"), BuiltMessage(100)).ok());
      WorkerMessage other = BuiltMessage(samples);
      if (!same_model) other.mutable_built()->set_layout_hash(other.built().layout_hash() + 1);
      EXPECT_FALSE(Tell(Register("b"), other).ok());
      const Snapshot::Unfit unfit = job_->Observe().unfit.value();
      EXPECT_EQ(unfit.reason, "DifferentData");
      EXPECT_EQ(unfit.pod, "b");
      EXPECT_THAT(unfit.message, testing::HasSubstr(std::to_string(samples) +
                                                    " samples, but that of pod a has 100."));
    }
  }
}

TEST_F(JobTest, OtherRefusalsDoNotFailIt) {
  const Worker first = Register("a");
  ASSERT_TRUE(Tell(first, BuiltMessage(100)).ok());
  WorkerMessage other_model = BuiltMessage(100);
  other_model.mutable_built()->set_layout_hash(other_model.built().layout_hash() + 1);
  EXPECT_FALSE(Tell(Register("b"), other_model).ok());
  EXPECT_FALSE(Tell(Register("c"), BuiltMessage(-1)).ok());
  WorkerMessage leave;
  leave.mutable_leave();
  ASSERT_TRUE(Tell(first, leave).ok());
  EXPECT_FALSE(Tell(Register("d"), BuiltMessage(200)).ok()) << "the user has changed the data";
  EXPECT_FALSE(job_->Observe().unfit);
}

TEST_F(JobTest, RefusesATrainingSetThatCannotBeCounted) {
  for (const int64_t samples : {int64_t{-1}, int64_t{0}, int64_t{1}, int64_t{1'000'000'001},
                                std::numeric_limits<int64_t>::max()}) {
    const Worker worker = Register("a");
    EXPECT_FALSE(Tell(worker, BuiltMessage(samples)).ok());
    EXPECT_EQ(worker.Last(HubMessage::kRefused).refused().reason(),
              "built.samples must be from 2 to 1000000000, got " + std::to_string(samples));
  }
  EXPECT_TRUE(Tell(Register("b"), BuiltMessage(1'000'000'000)).ok())
      << "nothing of those refused is the job's";
}

TEST_F(JobTest, TellsMembersWhichReportsAreOnRecord) {
  const Worker member = Admit(1)[0];
  Apply({.grant_leases = true});
  for (int i = 0; i < 20 && !job_->Observe().samples_used_up; ++i) ReportAllDone(member, 5);
  ASSERT_TRUE(job_->Observe().samples_used_up);
  EXPECT_FALSE(job_->NoteRecorded()) << "nothing was to be written";
  job_->Record();
  ReportAllDone(member, 6);
  EXPECT_TRUE(job_->NoteRecorded()) << "the samples are used up on record";
  clock_.Advance(1s);
  job_->Tick(clock_.Now());
  EXPECT_EQ(member.Last(HubMessage::kProgress).progress().recorded_report(), 5u);
  job_->Record();
  EXPECT_FALSE(job_->NoteRecorded()) << "that is known";
}

}  // namespace
}  // namespace grapevine::coordinator
