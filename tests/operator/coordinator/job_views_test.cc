#include "operator/coordinator/job_views.h"

#include "tests/operator/coordinator/job_fixture.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;

TEST_F(JobTest, EveryoneWhosePlaceInTheTreeHasChangedGetsAView) {
  JobConfig config = Config();
  config.averages_at_once = true;
  Make(config);
  const std::vector<Worker> members = Admit(4);
  const auto place = [](const Worker& member) {
    return member.Last(HubMessage::kView).view().tree();
  };
  EXPECT_EQ(place(members[0]).above(), 0u);
  EXPECT_THAT(place(members[0]).below(), ElementsAre(members[1].id, members[3].id));
  EXPECT_EQ(place(members[2]).above(), members[1].id);
  const size_t told = members[3].sink->sent().size();
  // The graph says that nobody else has changed.
  std::vector<graph::Member> sides{{members[1].id, api::Side::kPassive},
                                   {members[2].id, api::Side::kActive},
                                   {members[3].id, api::Side::kPassive}};
  Apply({.publish = Publication{.graph = *graph::Graph::MakeComplete(sides),
                                .removed = {{members[0].id, "its pod is gone"}}}});
  EXPECT_GT(members[3].sink->sent().size(), told);
  EXPECT_EQ(place(members[3]).above(), members[2].id);
  EXPECT_FALSE(members[0].Last(HubMessage::kView).view().has_tree());
}

TEST_F(JobTest, AtTheEndAllAverageAtOnce) {
  const std::vector<Worker> members = Admit(2);
  Apply({.finish = true});
  for (const Worker& member : members) {
    EXPECT_TRUE(member.Last(HubMessage::kFinish).finish().has_tree());
  }
}

TEST_F(JobTest, WhoComesBackAtTheEndTakesItsPlaceInTheTreeThatTheOthersHave) {
  const std::vector<Worker> members = Admit(3);
  job_->OnBroken(members[1].id, members[1].sink.get(), clock_.Now());
  Apply({.finish = true});
  Publish({members[0], members[1]}, {{members[2].id, "its pod is gone"}});
  const Worker back = Return(members[1]);
  EXPECT_EQ(back.Last(HubMessage::kFinish).finish().tree().above(), members[0].id);
}

}  // namespace
}  // namespace grapevine::coordinator
