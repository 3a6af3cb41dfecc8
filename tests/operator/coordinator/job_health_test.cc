// Tests what a script's job does about stalled members.

#include <map>

#include "operator/coordinator/chief_role.h"
#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using topology::v1::Activity;

class JobHealthTest : public JobTest {
 protected:
  void Start(std::optional<int32_t> stall_seconds = {}) {
    Make({.uid = "u1", .scripted = true, .failure_policy = {.stall_seconds = stall_seconds}});
    for (const char* pod : {"a", "b", "c"}) members_.push_back(BuildScript(pod));
    Publish(members_);
    Run(1s);
  }
  static WorkerMessage ScriptBuilt() {
    WorkerMessage built = BuiltMessage();
    built.mutable_built()->mutable_script()->set_batch_size(10);
    built.mutable_built()->mutable_script()->set_step_samples(10);
    built.mutable_built()->mutable_script()->set_data_epochs(1);
    return built;
  }
  Worker BuildScript(const std::string& pod) {
    Worker worker = Register(pod);
    EXPECT_TRUE(Tell(worker, ScriptBuilt()).ok());
    return worker;
  }
  topology::v1::Progress ProgressOf(MemberId id) const {
    return members_[id - 1].Last(HubMessage::kProgress).progress();
  }
  // Each member reports each second.
  void Run(Duration time) {
    for (; time > 0s; time -= 1s) {
      clock_.Advance(1s);
      ++count_;
      for (const Worker& member : members_) {
        WorkerMessage message;
        topology::v1::Report& report = *message.mutable_report();
        report.set_steps(100);
        const bool hangs = hung_.contains(member.id);
        report.mutable_activity()->set_place(hangs ? hung_[member.id] : Activity::PLACE_STEP);
        report.mutable_activity()->set_count(hangs ? 0 : count_);
        if (answers_) report.set_resigned(ProgressOf(member.id).resign());
        EXPECT_TRUE(Tell(member, message).ok());
      }
      job_->Tick(clock_.Now());
    }
  }
  std::vector<std::string> Unhealthy() const {
    std::vector<std::string> found;
    for (const api::UnhealthyWorker& each : job_->Observe().unhealthy) {
      found.push_back(each.pod + " " + each.reason + " " + each.state + ": " + each.message);
    }
    return found;
  }
  std::vector<MemberId> DonorsOf(const std::string& pod) {
    const Worker joiner = BuildScript(pod);
    Apply({.assign = {{.id = joiner.id, .role = membership::Role::kCopy}}});
    std::vector<MemberId> donors;
    const HubMessage start = joiner.Last(HubMessage::kStart);
    for (const topology::v1::Peer& peer : start.start().donors()) donors.push_back(peer.member());
    return donors;
  }

  std::vector<Worker> members_;
  std::map<MemberId, Activity::Place> hung_;
  bool answers_ = true;  // requests to resign
  uint64_t count_ = 0;
};

TEST_F(JobHealthTest, AStalledMemberIsNamedUntilItGoesOn) {
  Start();
  hung_[2] = Activity::PLACE_LOADER;
  Run(30s);
  EXPECT_THAT(Unhealthy(), IsEmpty());
  Run(1s);
  EXPECT_THAT(Unhealthy(),
              ElementsAre("b Stalled Suspect: no progress for 30 s in its data loader"));
  EXPECT_TRUE(ProgressOf(2).stalled());
  EXPECT_FALSE(ProgressOf(3).stalled());
  Run(170s);
  hung_.clear();
  Run(1s);
  EXPECT_THAT(Unhealthy(),
              ElementsAre("b Stalled Recovered: no progress for 200 s in its data loader"));
  EXPECT_FALSE(ProgressOf(2).stalled());
}

TEST_F(JobHealthTest, AStalledChiefHasASuccessorOnceItHasResignedAndDoesNotGetTheRoleBack) {
  Start();
  hung_[1] = Activity::PLACE_STEP;
  answers_ = false;
  Run(40s);
  EXPECT_NE(ProgressOf(1).resign(), 0u);
  EXPECT_EQ(ProgressOf(2).resign(), 0u);
  EXPECT_EQ(ProgressOf(2).speaker(), 1u);
  EXPECT_TRUE(job_->Observe().chief_resigns);
  answers_ = true;
  Run(1s);
  EXPECT_EQ(ProgressOf(3).speaker(), 2u);
  hung_.clear();
  Run(10s);
  EXPECT_EQ(job_->Observe().chief, 2u);
  EXPECT_EQ(ProgressOf(2).resign(), 0u);
}

TEST_F(JobHealthTest, AChiefThatEvaluatesKeepsItsRole) {
  Start();
  hung_[1] = Activity::PLACE_EVALUATION;
  Run(300s);
  EXPECT_THAT(Unhealthy(),
              ElementsAre("a Stalled Suspect: no progress for 240 s while evaluating or saving"));
  EXPECT_EQ(ProgressOf(1).speaker(), 1u);
  EXPECT_EQ(ProgressOf(1).resign(), 0u);
}

TEST_F(JobHealthTest, StallSecondsReplacesAMemberWhereverItHasWork) {
  Start(/*stall_seconds=*/5);
  hung_ = {{1, Activity::PLACE_EVALUATION}, {2, Activity::PLACE_WAITING}};
  Run(5s);
  EXPECT_THAT(Unhealthy(), IsEmpty());
  Run(100s);
  EXPECT_THAT(Unhealthy(), ElementsAre("a Stalled Replaced: no progress for 5 s while evaluating "
                                       "or saving; failurePolicy.stallSeconds is 5"));
  EXPECT_TRUE(ProgressOf(1).stalled());
}

TEST_F(JobHealthTest, StalledMembersAreDonorsOnlyIfThereIsNoOther) {
  Start();
  hung_ = {{1, Activity::PLACE_STEP}, {3, Activity::PLACE_STEP}};
  Run(31s);
  EXPECT_THAT(DonorsOf("d"), ElementsAre(2));
  hung_[2] = Activity::PLACE_STEP;
  Run(31s);
  EXPECT_THAT(DonorsOf("e"), ::testing::UnorderedElementsAre(1, 2, 3));
  EXPECT_EQ(job_->Observe().chief, 2u);
}

TEST_F(JobHealthTest, ANewCoordinatorKeepsTheChief) {
  Start();
  Make({.uid = "u1", .scripted = true}, job_->Record());
  topology::v1::Register registration = Registration("a");
  registration.set_job_uid("u1");
  registration.set_member(1);
  registration.set_chief(2);
  *registration.mutable_built() = ScriptBuilt().built();
  members_[0] = Register(registration);
  job_->Tick(clock_.Now());
  EXPECT_EQ(ProgressOf(1).speaker(), 2u);
}

TEST_F(JobHealthTest, ALateMemberWithALowerIdOnlyReplacesAChiefThatHasNotBegun) {
  Make({.uid = "u1", .scripted = true});
  for (const char* pod : {"a", "b", "c"}) members_.push_back(BuildScript(pod));
  Publish({members_[2]});
  Publish({members_[1], members_[2]});
  EXPECT_EQ(job_->Observe().chief, 2u);
  WorkerMessage begun;
  begun.mutable_report()->set_says("{}");
  ASSERT_TRUE(Tell(members_[1], begun).ok());
  Publish(members_);
  Run(2s);
  EXPECT_EQ(ProgressOf(1).speaker(), 2u);
}

TEST(ChiefRole, ASuspectChiefResignsForAnyReason) {
  Registrants registrants{.next_request = 7};
  HealthLog health;
  ChiefRole role(registrants, health);
  for (const MemberId id : {2, 3, 1}) {  // in the order in which they get ready
    Registrant& member = registrants.by_id[id];
    member = {.id = id, .standing = Standing::kMember, .sink = std::make_shared<NotingSink>()};
    topology::v1::Report report;
    report.mutable_activity();
    member.stalls.OnReport(report, Time());
    role.OnAdmitted(id);
    role.Update();
  }
  EXPECT_EQ(role.chief(), 1u);
  health.Suspect(1, "a", api::kNotFinite, "");
  health.Suspect(2, "b", api::kUpdateRejected, "");
  EXPECT_TRUE(role.Update());
  EXPECT_FALSE(role.OnResigned(1, 6));
  EXPECT_TRUE(role.OnResigned(1, 7));
  EXPECT_EQ(role.chief(), 3u);
}

}  // namespace
}  // namespace grapevine::coordinator
