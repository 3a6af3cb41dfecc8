#include "operator/coordinator/member_tree.h"

#include <utility>

namespace grapevine::coordinator {
namespace {

void ToProto(const graph::TreePlace& place, topology::v1::TreePlace& out) {
  out.set_above(place.above);
  out.mutable_below()->Assign(place.below.begin(), place.below.end());
}

}  // namespace

std::set<MemberId> MemberTree::Span(const graph::Graph& graph) {
  std::set<MemberId> changed;
  const auto before = std::exchange(places_, graph::SpanningTree(graph));
  for (const auto& [id, place] : places_) {
    const auto was = before.find(id);
    if (was == before.end() || was->second != place) changed.insert(id);
  }
  return changed;
}

void MemberTree::Fill(MemberId id, topology::v1::View& view) const {
  const auto place = places_.find(id);
  if (place != places_.end()) ToProto(place->second, *view.mutable_tree());
}

HubMessage MemberTree::FinishMessage(MemberId id) const {
  HubMessage message;
  message.mutable_finish();
  const auto place = places_.find(id);
  if (place != places_.end()) ToProto(place->second, *message.mutable_finish()->mutable_tree());
  return message;
}

}  // namespace grapevine::coordinator
