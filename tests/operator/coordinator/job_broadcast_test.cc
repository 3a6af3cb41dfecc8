// Tests how one member speaks for a script's job, and who follows it.

#include <memory>
#include <string>
#include <vector>

#include "gtest/gtest.h"
#include "operator/coordinator/job.h"
#include "tests/manual_clock.h"
#include "tests/operator/coordinator/noting_sink.h"

namespace grapevine::coordinator {
namespace {

struct Member {
  MemberId id = 0;
  std::shared_ptr<NotingSink> sink = std::make_shared<NotingSink>();

  topology::v1::Progress progress() const {
    topology::v1::Progress last;
    for (const HubMessage& message : sink->sent()) {
      if (message.has_progress()) last = message.progress();
    }
    return last;
  }
  // What the speaker has said last. It is told once.
  std::string said() const {
    std::string last;
    for (const HubMessage& message : sink->sent()) {
      if (!message.progress().said().empty()) last = message.progress().said();
    }
    return last;
  }
};

class BroadcastTest : public ::testing::Test {
 protected:
  // Three members of a script's job.
  BroadcastTest() : job_({.uid = "u", .scripted = true}, {}, /*first_request=*/1, clock_.Now()) {
    for (Member& member : members_) {
      topology::v1::Register registration;
      registration.set_pod(std::string(1, static_cast<char>('a' + (&member - members_.data()))));
      member.id = job_.OnRegister(registration, member.sink, clock_.Now()).value();
      WorkerMessage built;
      built.mutable_built()->set_samples(1000);
      built.mutable_built()->mutable_script()->set_batch_size(10);
      built.mutable_built()->mutable_script()->set_step_samples(10);
      built.mutable_built()->mutable_script()->set_data_epochs(1);
      EXPECT_TRUE(job_.OnMessage(member.id, built, clock_.Now()).ok());
    }
    job_.Apply({.grant_leases = true}, clock_);
    Publish({0, 1, 2});
  }

  void Publish(const std::vector<size_t>& members, std::vector<membership::Removal> removed = {}) {
    std::vector<graph::Member> sides;
    sides.reserve(members.size());
    for (const size_t member : members) {
      sides.push_back(
          {members_[member].id, sides.size() % 2 == 0 ? api::Side::kActive : api::Side::kPassive});
    }
    Publication publication{.graph = *graph::Graph::MakeComplete(sides),
                            .removed = std::move(removed)};
    job_.Apply({.publish = std::move(publication)}, clock_);
  }
  void Say(const Member& member, const std::string& words) {
    WorkerMessage message;
    message.mutable_report()->set_says(words);
    EXPECT_TRUE(job_.OnMessage(member.id, message, clock_.Now()).ok());
  }

  ManualClock clock_;
  Job job_;
  std::vector<Member> members_{3};
};

TEST_F(BroadcastTest, TheFirstMemberSpeaksAndAllHearIt) {
  for (const Member& member : members_) {
    EXPECT_EQ(member.progress().speaker(), members_[0].id);
  }
  Say(members_[0], "loss 1");
  Say(members_[1], "something else");
  for (const Member& member : members_) EXPECT_EQ(member.said(), "loss 1");
}

TEST_F(BroadcastTest, ASpeakerThatIsLostHasASuccessorAtOnce) {
  Say(members_[0], "loss 1");
  Publish({1, 2}, {{.id = members_[0].id, .reason = "lost"}});
  EXPECT_EQ(members_[2].progress().speaker(), members_[1].id);
  EXPECT_EQ(members_[2].said(), "loss 1");
  Say(members_[0], "a late word");
  Say(members_[1], "loss 0.5");
  EXPECT_EQ(members_[2].said(), "loss 0.5");
}

TEST_F(BroadcastTest, AJobThatHasLostAllMembersBeginsWhereTheScriptOfTheNextOneDoes) {
  const auto add = [this](int64_t batch_size, int64_t batches_before) {
    Member& member = members_.emplace_back();
    topology::v1::Register registration;
    registration.set_pod("pod" + std::to_string(members_.size()));
    member.id = job_.OnRegister(registration, member.sink, clock_.Now()).value();
    WorkerMessage built;
    built.mutable_built()->set_samples(1000);
    topology::v1::Script& script = *built.mutable_built()->mutable_script();
    script.set_batch_size(batch_size);
    script.set_step_samples(batch_size);
    script.set_data_epochs(1);
    script.set_batches_before(batches_before);
    EXPECT_TRUE(job_.OnMessage(member.id, built, clock_.Now()).ok());
    return member.id;
  };
  add(10, 70);  // it is ready later, and gets the weights of the next one
  const MemberId first = add(20, 15);
  Publication publication{.graph = *graph::Graph::MakeComplete({{first, api::Side::kActive}})};
  for (size_t i = 0; i < 3; ++i) publication.removed.push_back({members_[i].id, "lost"});
  job_.Apply({.start = membership::Start::kSeed, .publish = std::move(publication)}, clock_);
  EXPECT_EQ(job_.Observe().samples, 300);
  EXPECT_DOUBLE_EQ(members_.back().progress().data_epochs(), 0.3);
}

}  // namespace
}  // namespace grapevine::coordinator
