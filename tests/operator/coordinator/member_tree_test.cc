#include "operator/coordinator/member_tree.h"

#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace grapevine::coordinator {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

graph::Graph Ring(const std::vector<MemberId>& ids) {
  std::vector<graph::Member> members;
  std::vector<graph::Edge> edges;
  for (size_t i = 0; i < ids.size(); ++i) {
    members.push_back({ids[i], i % 2 == 0 ? api::Side::kActive : api::Side::kPassive});
    if (i == 0) continue;
    edges.push_back(i % 2 == 0 ? graph::Edge{ids[i], ids[i - 1]} : graph::Edge{ids[i - 1], ids[i]});
  }
  return *graph::Graph::Make(members, edges);
}

TEST(MemberTree, NamesThoseWhosePlacesHaveChanged) {
  MemberTree tree;
  EXPECT_THAT(tree.Span(Ring({1, 2, 3, 4})), ElementsAre(1, 2, 3, 4));
  EXPECT_THAT(tree.Span(Ring({1, 2, 3, 4})), IsEmpty());
  EXPECT_THAT(tree.Span(Ring({1, 2, 3, 4, 5})), ElementsAre(4, 5));
  topology::v1::View view;
  tree.Fill(4, view);
  EXPECT_EQ(view.tree().above(), 3u);
  EXPECT_THAT(view.tree().below(), ElementsAre(5));
  EXPECT_EQ(tree.FinishMessage(4).finish().tree().above(), 3u);
}

TEST(MemberTree, LeavesOutWhatItDoesNotKnow) {
  MemberTree tree;
  tree.Span(Ring({1, 2}));
  topology::v1::View view;
  tree.Fill(9, view);
  EXPECT_FALSE(view.has_tree());
  EXPECT_TRUE(tree.FinishMessage(9).has_finish());
  EXPECT_FALSE(tree.FinishMessage(9).finish().has_tree());
  tree.Clear();
  EXPECT_FALSE(tree.FinishMessage(1).finish().has_tree());
}

}  // namespace
}  // namespace grapevine::coordinator
