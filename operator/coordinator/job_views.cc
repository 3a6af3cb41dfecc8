#include "operator/coordinator/job_views.h"

#include <algorithm>

namespace grapevine::coordinator {
namespace {

topology::v1::Side SideOf(api::Side side) {
  return side == api::Side::kActive ? topology::v1::SIDE_ACTIVE : topology::v1::SIDE_PASSIVE;
}

}  // namespace

Views::Views(const JobConfig& config, Registrants& registrants, const JobRecord& before)
    : config_(config),
      registrants_(registrants),
      graph_(std::make_shared<const graph::Graph>(before.graph)),
      epoch_(before.epoch),
      graph_epoch_(before.epoch),
      first_epoch_(before.last_epoch + 1) {
  if (config_.averages_at_once) tree_.Span(*graph_);
}

void Views::NoteEpoch(uint64_t epoch) { epoch_ = std::max(epoch_, epoch); }

std::set<MemberId> Views::SetGraph(const Publication& publication) {
  graph_ = std::make_shared<const graph::Graph>(publication.graph);
  graph_epoch_ = epoch_ = std::max(epoch_ + 1, first_epoch_);
  ++changes_;
  std::set<MemberId> changed(publication.changed.begin(), publication.changed.end());
  if (config_.averages_at_once) changed.merge(tree_.Span(*graph_));
  return changed;
}

void Views::SendView(Registrant& registrant) {
  HubMessage message;
  topology::v1::View& view = *message.mutable_view();
  view.set_epoch(epoch_);
  view.set_side(topology::v1::SIDE_PASSIVE);
  if (const graph::Member* member = graph_->Find(registrant.id)) {
    view.set_side(SideOf(member->side));
    for (MemberId id : graph_->Neighbours(registrant.id)) {
      const Registrant* neighbour = registrants_.Find(id);
      if (neighbour == nullptr) continue;
      topology::v1::Peer& peer = *view.add_neighbours();
      peer.set_member(id);
      peer.set_address(neighbour->address);
    }
  }
  if (config_.averages_at_once) tree_.Fill(registrant.id, view);
  Send(registrant, message);
}

void Views::NotePublished(const Publication& publication, Time now) {
  edits_.Add(static_cast<double>(publication.edits));
  publish_seconds_.Add(ToSeconds(now - publication.noticed));
}

void Views::PlanFinalAverage() {
  tree_.Clear();
  tree_.Span(*graph_);
}

void Views::Fill(Snapshot& snapshot) const {
  snapshot.graph = graph_;
  snapshot.epoch = epoch_;
  snapshot.views_unknown = epoch_ != graph_epoch_;
}

void Views::Fill(JobStats& stats) const {
  for (MemberStats& member : stats.members) {
    if (const graph::Member* found = graph_->Find(member.id)) member.side = found->side;
  }
  stats.graph_epoch = epoch_;
  stats.graph_changes = changes_;
  stats.graph_members = graph_->size();
  stats.graph_edges = graph_->edge_count();
  stats.graph_edits = edits_;
  stats.publish_seconds = publish_seconds_;
}

void Views::Fill(JobRecord& record) const {
  record.epoch = graph_epoch_;
  record.last_epoch = std::max(epoch_, first_epoch_ - 1);
  record.graph = *graph_;
  for (const auto& [id, registrant] : registrants_.by_id) {
    if (!graph_->Contains(id)) continue;
    record.members.push_back(
        {.id = id, .pod = registrant.rules.pod, .address = registrant.address});
  }
}

}  // namespace grapevine::coordinator
