#include "operator/coordinator/job_takeover.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::SizeIs;

TEST_F(JobTest, WhatIsUnsavedIsWhatTheNewestCheckpointLacks) {
  const auto name = [this](const std::string& path, int64_t batches) {
    WorkerMessage message = BuiltMessage();
    *message.mutable_built()->mutable_checkpoint() = Named(path, batches);
    EXPECT_TRUE(Tell(Register(path), message).ok());
  };
  // The earlier leader recorded an empty roster while pods were running.
  Make(Config(), {.last_epoch = 7,
                  .progress = progress::Progress{.samples = 30, .done = {{0, 0, 3}}},
                  .incomplete = true});
  name("/c/20", 2);
  EXPECT_TRUE(job_->Observe().unsaved_at.has_value());
  name("/c/30", 3);
  EXPECT_FALSE(job_->Observe().unsaved_at.has_value());
}

TEST_F(JobTest, CountsNoBytesAgainThatAnEarlierCoordinatorHasCounted) {
  const std::vector<Worker> members = Admit(1);
  JobRecord record = job_->Record();
  record.bytes_sent = 1000;
  Make(Config(), record);
  const Worker member = Return(members[0]);
  const auto total_after = [&](int64_t bytes) {
    WorkerMessage message;
    message.mutable_report()->set_bytes_sent(bytes);
    EXPECT_TRUE(Tell(member, message).ok());
    return job_->Observe().bytes_sent;
  };
  EXPECT_EQ(total_after(600), 1000);
  EXPECT_EQ(total_after(650), 1050);
}

TEST_F(JobTest, AwaitsTheMembersOfAnEarlierCoordinator) {
  const std::vector<Worker> members = Admit(2);
  const JobRecord record = job_->Record();
  Make(Config(), record);
  const Snapshot snapshot = job_->Observe();
  EXPECT_EQ(snapshot.taken_over_at, clock_.Now());
  EXPECT_THAT(snapshot.registrants, SizeIs(2));
  for (const RegistrantView& registrant : snapshot.registrants) {
    EXPECT_TRUE(registrant.awaited && registrant.rules.member && !registrant.connected);
  }
  EXPECT_EQ(Return(members[1]).id, members[1].id);
  EXPECT_TRUE(job_->Observe().registrants[0].awaited);
  EXPECT_FALSE(job_->Observe().registrants[1].awaited);
  EXPECT_EQ(Register("c").id, members[1].id + 1) << "no id is given twice";
  Publish({members[1]}, {{members[0].id, "it did not come back"}});
  EXPECT_GT(job_->Observe().epoch, record.last_epoch);
}

}  // namespace
}  // namespace grapevine::coordinator
