#include "operator/training_job/status/graph_record.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace grapevine::training_job {

api::CommunicationGraph ToGraph(const coordinator::JobRecord& record) {
  api::CommunicationGraph graph{
      .epoch = record.epoch, .last_epoch = record.last_epoch, .last_member = record.last_member};
  for (const coordinator::JobRecord::Member& member : record.members) {
    const graph::Member* found = record.graph.Find(member.id);
    graph.members.push_back({.id = member.id,
                             .pod = member.pod,
                             .address = member.address,
                             .side = found != nullptr ? found->side : api::Side::kPassive});
  }
  for (const graph::Edge& edge : record.graph.Edges()) {
    graph.edges.emplace_back(edge.active, edge.passive);
  }
  if (record.progress) {
    graph.progress = {.samples = record.progress->samples,
                      .data_epoch = record.progress->data_epoch,
                      .done = record.progress->done,
                      .batching = record.progress->batching};
  }
  return graph;
}

absl::StatusOr<coordinator::JobRecord> ToRecord(const api::CommunicationGraph& graph) {
  coordinator::JobRecord record{
      .epoch = graph.epoch, .last_epoch = graph.last_epoch, .last_member = graph.last_member};
  std::vector<graph::Member> members;
  for (const api::GraphMember& member : graph.members) {
    record.members.push_back({.id = member.id, .pod = member.pod, .address = member.address});
    members.push_back({.id = member.id, .side = member.side});
  }
  std::vector<graph::Edge> edges;
  edges.reserve(graph.edges.size());
  for (const auto& [active, passive] : graph.edges) edges.push_back({active, passive});
  auto made = graph::Graph::Make(std::move(members), edges);
  if (!made.ok()) return made.status();
  record.graph = *std::move(made);
  if (graph.progress) {
    record.progress = {.samples = graph.progress->samples,
                       .data_epoch = graph.progress->data_epoch,
                       .done = graph.progress->done,
                       .batching = graph.progress->batching};
  }
  return record;
}

}  // namespace grapevine::training_job
