#pragma once

#include <string>
#include <vector>

#include "operator/graph/graph.h"

namespace grapevine::graph {

// The limits for every published graph. `max_degree` 0 sets no limit. Graph itself guarantees that
// edges cross the sides; this is checked here again, since it is the last check before views go
// out.
struct Invariants {
  size_t max_degree = 0;
  bool balanced = true;  // false for a star, or if some members only dial
};

// Empty when all hold; otherwise one sentence per violation: an edge inside a side, sides that
// differ by more than one, members that cannot reach each other, too many neighbours.
// O(members + edges); O(members) for a complete graph.
std::vector<std::string> Violations(const Graph& graph, const Invariants& invariants);

// The number of connected components; 0 for the empty graph.
size_t CountComponents(const Graph& graph);

}  // namespace grapevine::graph
