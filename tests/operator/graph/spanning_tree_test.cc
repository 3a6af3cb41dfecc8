#include "operator/graph/spanning_tree.h"

#include <algorithm>
#include <numeric>

#include "gtest/gtest.h"
#include "operator/graph/planner.h"

namespace grapevine::graph {
namespace {

Graph Make(Family family, size_t members) {
  std::vector<MemberId> ids(members);
  std::iota(ids.begin(), ids.end(), 3);
  Rng rng(members);
  return Plan(Graph(), ids, {.family = family, .degree = 4}, rng).next;
}

TEST(SpanningTree, ReachesEveryMemberOfEveryFamilyOverItsEdges) {
  for (const Family family :
       {Family::kComplete, Family::kRandomRegular, Family::kRing, Family::kExponential}) {
    for (size_t members = 1; members <= 40; ++members) {
      const Graph graph = Make(family, members);
      const auto tree = SpanningTree(graph);
      ASSERT_EQ(tree.size(), members);
      for (const auto& [id, place] : tree) {
        EXPECT_LE(place.below.size(), 2u) << graph.Describe();
        EXPECT_TRUE(std::ranges::is_sorted(place.below));
        for (const MemberId below : place.below) EXPECT_EQ(tree.at(below).above, id);
        // Upwards, everyone comes to the root.
        MemberId at = id;
        for (size_t steps = 0; tree.at(at).above != 0; ++steps) {
          ASSERT_LT(steps, members);
          ASSERT_TRUE(std::ranges::binary_search(graph.Neighbours(at), tree.at(at).above));
          at = tree.at(at).above;
        }
        EXPECT_EQ(at, 3u) << "the lowest id";
      }
    }
  }
}

TEST(SpanningTree, IsFlatWhereTheGraphAllowsIt) {
  const auto tree = SpanningTree(Make(Family::kComplete, 31));
  for (const auto& [id, place] : tree) {
    int depth = 0;
    for (MemberId at = id; tree.at(at).above != 0; at = tree.at(at).above) ++depth;
    EXPECT_LE(depth, 5) << id;
  }
}

// So many that the time must not grow with their square.
TEST(SpanningTree, HasMoreBelowOneMemberWhereOtherEdgesAreMissing) {
  constexpr size_t kMembers = 200'000;
  const auto tree = SpanningTree(Make(Family::kStar, kMembers));
  ASSERT_EQ(tree.size(), kMembers);
  EXPECT_EQ(tree.at(3).below.size(), kMembers - 1);
  EXPECT_EQ(tree.rbegin()->second, TreePlace{.above = 3});
  EXPECT_TRUE(SpanningTree(Graph()).empty());
}

TEST(SpanningTree, EachPartHasATreeOfItsOwn) {
  const std::vector<Member> members{
      {1, Side::kActive}, {2, Side::kActive}, {3, Side::kPassive}, {4, Side::kPassive}};
  const auto tree = SpanningTree(*Graph::Make(members, std::vector<Edge>{{2, 3}}));
  EXPECT_EQ(tree.at(1), TreePlace());
  EXPECT_EQ(tree.at(2).below, std::vector<MemberId>{3});
  EXPECT_EQ(tree.at(3).above, 2u);
  EXPECT_EQ(tree.at(4), TreePlace());
}

}  // namespace
}  // namespace grapevine::graph
