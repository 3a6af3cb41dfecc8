#include "operator/coordinator/worker_start.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;

TEST_F(JobTest, TellsAStartingWorkerWhetherTheJobHasNeverTrained) {
  const auto never_trained = [this](const std::string& pod) {
    const Worker worker = Build(pod);
    Apply({.assign = {{.id = worker.id, .role = membership::Role::kSeed}}});
    return worker.Last(HubMessage::kStart).start().never_trained();
  };
  EXPECT_TRUE(never_trained("first"));
  Admit(1);
  EXPECT_FALSE(never_trained("second"));
  Make(Config(), {.last_epoch = 1000});
  EXPECT_TRUE(never_trained("first"));
  Make(Config(), {.epoch = 2, .last_epoch = 1000});
  EXPECT_FALSE(never_trained("first"));
  Make(Config(), {.last_epoch = 1000, .incomplete = true});
  EXPECT_FALSE(never_trained("first"));
}

TEST_F(JobTest, TakesReadyOnlyForTheStartInForce) {
  const Worker worker = Build("a");
  WorkerMessage ready;
  ready.mutable_ready()->set_from(topology::v1::Start::FROM_SEED);
  EXPECT_FALSE(Tell(worker, ready).ok()) << "it was not told how to start";
  Apply({.assign = {{worker.id, membership::Role::kSeed, "", ""}}});
  Apply({.assign = {{worker.id, membership::Role::kCopy, "", ""}}});
  EXPECT_FALSE(Tell(worker, ready).value());
  EXPECT_FALSE(job_->Observe().registrants[0].rules.ready_since);
  ready.mutable_ready()->set_from(topology::v1::Start::FROM_COPY);
  EXPECT_TRUE(Tell(worker, ready).value());
  EXPECT_EQ(job_->Observe().registrants[0].rules.ready_since, clock_.Now());
}

TEST_F(JobTest, NamesConnectedMembersAsDonors) {
  const std::vector<Worker> members = Admit(3);
  job_->OnBroken(members[1].id, members[1].sink.get(), clock_.Now());
  const Worker joiner = Build("z");
  Apply({.assign = {{joiner.id, membership::Role::kCopy, "", ""}}});
  const HubMessage message = joiner.Last(HubMessage::kStart);
  std::set<std::string> donors;
  for (const topology::v1::Peer& donor : message.start().donors()) donors.insert(donor.address());
  EXPECT_THAT(donors, ElementsAre("a:1", "c:1"));
}

TEST_F(JobTest, RolesBecomeWaysToStart) {
  EXPECT_EQ(FromOf(membership::Role::kSeed), topology::v1::Start::FROM_SEED);
  EXPECT_EQ(FromOf(membership::Role::kCopy), topology::v1::Start::FROM_COPY);
  EXPECT_EQ(FromOf(membership::Role::kKeep), topology::v1::Start::FROM_HELD);
}

}  // namespace
}  // namespace grapevine::coordinator
