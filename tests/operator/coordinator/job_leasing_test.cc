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

TEST_F(JobTest, RefusesAScriptWhereABuiltInModelTrains) {
  const Worker worker = Register("a");
  WorkerMessage message = BuiltMessage();
  message.mutable_built()->mutable_script()->set_batch_size(10);
  message.mutable_built()->mutable_script()->set_step_samples(10);
  EXPECT_FALSE(Tell(worker, message).ok());
  EXPECT_EQ(worker.Last(HubMessage::kRefused).refused().reason(),
            "this worker runs a script, but the job's spec.training names a built-in model");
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
