#include "operator/training_job/status/graph_record.h"

#include "gtest/gtest.h"
#include "operator/graph/planner.h"

namespace grapevine::training_job {
namespace {

coordinator::JobRecord Example() {
  coordinator::JobRecord record{.epoch = 7, .last_epoch = 8, .last_member = 9};
  record.members = {{.id = 2, .pod = "digits-0-0", .address = "10.0.0.1:900"},
                    {.id = 4, .pod = "digits-1-0", .address = "10.0.0.2:900"},
                    {.id = 5, .pod = "digits-2-0", .address = "10.0.0.3:900"}};
  const graph::Edge edges[] = {{4, 2}, {4, 5}};
  record.graph = *graph::Graph::Make(
      {{2, api::Side::kPassive}, {4, api::Side::kActive}, {5, api::Side::kPassive}}, edges);
  record.progress = progress::Progress{.samples = 70,
                                       .data_epoch = 1,
                                       .done = {{1, 0, 2}, {1, 5, 6}, {2, 0, 1}},
                                       .batching = {40, 4}};
  return record;
}

TEST(GraphRecord, TheNextLeaderReadsWhatThisOneWrote) {
  const coordinator::JobRecord written = Example();
  // As the API server keeps it.
  const auto stored = api::CommunicationGraphFromJson(api::ToJson(ToGraph(written)));
  ASSERT_TRUE(stored.ok()) << stored.status();
  const auto read = ToRecord(*stored);
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->epoch, written.epoch);
  EXPECT_EQ(read->last_epoch, written.last_epoch);
  EXPECT_EQ(read->last_member, written.last_member);
  EXPECT_EQ(read->graph, written.graph);
  ASSERT_EQ(read->members.size(), 3u);
  EXPECT_EQ(read->members[1].id, 4u);
  EXPECT_EQ(read->members[1].pod, "digits-1-0");
  EXPECT_EQ(read->members[1].address, "10.0.0.2:900");
  ASSERT_TRUE(read->progress);
  EXPECT_EQ(read->progress->samples, 70);
  EXPECT_EQ(read->progress->data_epoch, 1);
  EXPECT_EQ(read->progress->done, written.progress->done);
  EXPECT_EQ(read->progress->batching, written.progress->batching);
}

TEST(GraphRecord, WithoutProgressThereIsNone) {
  coordinator::JobRecord record = Example();
  record.progress.reset();
  const auto read = ToRecord(*api::CommunicationGraphFromJson(api::ToJson(ToGraph(record))));
  ASSERT_TRUE(read.ok());
  EXPECT_FALSE(read->progress);
}

// What is too large to be written whole: see api::ToJson.
TEST(GraphRecord, TheNextLeaderPlansAnewWhatWasLeftOut) {
  coordinator::JobRecord written{.epoch = 7, .last_epoch = 8, .last_member = 2'000};
  std::vector<graph::Member> members;
  for (api::MemberId id = 1; id <= 2'000; ++id) {
    written.members.push_back({.id = id, .pod = "digits-0-0", .address = "10.0.0.1:900"});
    members.push_back({id, id % 2 == 0 ? api::Side::kActive : api::Side::kPassive});
  }
  written.graph = *graph::Graph::MakeComplete(members);
  const auto read = ToRecord(*api::CommunicationGraphFromJson(api::ToJson(ToGraph(written))));
  ASSERT_TRUE(read.ok()) << read.status();
  EXPECT_EQ(read->graph.edge_count(), 0u);
  std::vector<api::MemberId> ids;
  for (const auto& member : read->members) ids.push_back(member.id);
  graph::Rng rng(1);
  const auto plan = graph::Plan(read->graph, ids, {.family = graph::Family::kComplete}, rng);
  EXPECT_EQ(plan.next, written.graph);
  EXPECT_EQ(plan.edits.changed.size(), 2'000u);  // all are told
}

TEST(GraphRecord, EdgesThatAreNoGraphAreRefused) {
  api::CommunicationGraph graph = ToGraph(Example());
  graph.edges.emplace_back(2, 5);
  EXPECT_EQ(ToRecord(graph).status().code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace grapevine::training_job
