// Registrants on machines that cannot be reached, or that lack the checkpoints.

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "operator/membership/roster.h"

namespace grapevine::membership {
namespace {

using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::IsEmpty;

class RosterOfMachines : public ::testing::Test {
 protected:
  void Add(Registrant registrant) {
    registrant.id = world_.registrants.size() + 1;
    registrant.pod = std::to_string(registrant.id);
    world_.pods.push_back({.name = registrant.pod});
    world_.registrants.push_back(registrant);
  }
  Decision Decided() const { return Decide(world_, Time(1s)); }

  Observation world_;
};

TEST_F(RosterOfMachines, OneThatOnlyDialsWaitsForAMemberToCopyFrom) {
  Add({.dials_only = true, .ready_since = Time(), .holds = Holds::kState});
  EXPECT_THAT(Decided().assign, IsEmpty());
  EXPECT_THAT(Decided().admit, IsEmpty());
  Add({});
  for (const bool own_weights : {false, true}) {
    world_.own_weights = own_weights;
    EXPECT_THAT(Decided().assign, ElementsAre(Field(&Assignment::id, 2)));
  }
  world_.registrants[1].member = true;
  EXPECT_THAT(Decided().assign, ElementsAre(Field(&Assignment::role, Role::kCopy)));
}

TEST_F(RosterOfMachines, ThoseThatOnlyDialLeaveWithTheLastOtherMember) {
  Add({.member = true, .dials_only = true});
  Add({.member = true});
  EXPECT_THAT(Decided().remove, IsEmpty());
  world_.pods.pop_back();
  EXPECT_THAT(Decided().remove, ElementsAre(Field(&Removal::id, 1), Field(&Removal::id, 2)));
  world_.has_result = true;
  EXPECT_EQ(Decided().remove.size(), 2) << "their graph would have no edges";
}

TEST_F(RosterOfMachines, AResumedJobDoesNotStartFromTheSeed) {
  Add({});
  world_.resumes = true;
  EXPECT_THAT(Decided().assign, ElementsAre(Field(&Assignment::role, Role::kCheckpoint)));
}

TEST_F(RosterOfMachines, OneWithoutCheckpointsBeginsOnlyWhatHasNone) {
  Add({.lacks_checkpoints = true});
  EXPECT_THAT(Decided().assign, ElementsAre(Field(&Assignment::role, Role::kSeed)));
  world_.resumes = true;
  EXPECT_THAT(Decided().assign, IsEmpty());
  world_.resumes = false;
  world_.checkpoint = "c";
  EXPECT_THAT(Decided().assign, IsEmpty());
  world_.registrants[0].holds = Holds::kState;
  EXPECT_THAT(Decided().assign, ElementsAre(Field(&Assignment::role, Role::kKeep)));
}

}  // namespace
}  // namespace grapevine::membership
