#pragma once

#include <map>
#include <set>

#include "api/topology.pb.h"
#include "operator/coordinator/sink.h"
#include "operator/graph/graph.h"
#include "operator/graph/spanning_tree.h"

namespace grapevine::coordinator {

using api::MemberId;

// The tree over which all members average at once. Thread-compatible.
class MemberTree {
 public:
  // Spans it over the graph. Returns the members whose places have changed.
  std::set<MemberId> Span(const graph::Graph& graph);
  void Clear() { places_.clear(); }

  // Sets the member's place, if it has one.
  void Fill(MemberId id, topology::v1::View& view) const;
  // A Finish with the member's place, if it has one.
  HubMessage FinishMessage(MemberId id) const;

 private:
  std::map<MemberId, graph::TreePlace> places_;
};

}  // namespace grapevine::coordinator
