#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "operator/graph/graph.h"
#include "operator/graph/rng.h"

namespace grapevine::graph {

enum class Family : uint8_t { kAuto, kComplete, kRandomRegular, kRing, kExponential, kStar };
// `name`: as in the resource, such as "Auto" or "Complete".
std::optional<Family> ParseFamily(std::string_view name);

struct Policy {
  Family family = Family::kAuto;
  size_t degree = 8;  // of RandomRegular, also where Auto chooses it; below 2 counts as 2
  // Members that cannot be dialled, ascending. They are active, so the sides may be unbalanced, and
  // only Complete allows that: it then replaces every family but Star.
  std::vector<MemberId> active_only;
};

// Auto is Complete up to this many members. Above, it becomes RandomRegular, and returns only at
// kAutoReturn, so that a single member that comes and goes does not rebuild the graph each time.
inline constexpr size_t kAutoComplete = 32;
inline constexpr size_t kAutoReturn = 28;

// The changes from the current graph to the next.
struct Edits {
  std::vector<MemberId> joined;
  std::vector<MemberId> left;
  std::vector<MemberId> recoloured;  // stayed, but changed sides
  std::vector<Edge> added;
  std::vector<Edge> removed;      // between members that stay; those of leavers are not listed
  std::vector<MemberId> changed;  // need new views: joiners, those with a new side or neighbours
  size_t edges() const { return added.size() + removed.size(); }
  bool empty() const { return joined.empty() && left.empty() && changed.empty(); }
};

struct PlanResult {
  Graph next;
  Edits edits;
  Family family = Family::kComplete;  // never kAuto: what it chose
  std::string reason;  // "4 joined, 2 left; 3 changed side; 5 edges added, 1 removed"
};

// Plans the graph for `members` (unique ids, any order and number) under `policy`. Members that
// stay keep their sides and edges as far as the family allows: Complete and RandomRegular change
// sides only if they are unbalanced; Ring and Exponential order members by id, and may change the
// sides of all those after a leaver; Star changes that of a new centre. A change of policy is
// planned like any other: edges that fit the new family are kept. The result keeps the invariants;
// if there is nothing to do, it is the current graph, with empty edits.
//
// Pure. Does not compute the spectral gap: see Repair(). A join or leave among 1,000 members takes
// about 1.5 ms in a random regular graph of degree 8 and 2.5 ms in a complete one.
PlanResult Plan(const Graph& current, std::span<const MemberId> members, const Policy& policy,
                Rng& rng);

// The gap below which a random regular graph of this degree is mixed again: 0.9 (1 - 2
// sqrt(d-1)/d).
double RepairThreshold(size_t degree);

struct RepairResult {
  PlanResult plan;
  double gap_before = 0;
  double gap_after = 0;
  size_t switches = 0;
};

// Makes random switches (u,v),(x,y) -> (u,y),(x,v) until the gap reaches the threshold again, but
// at most members x degree; then the graph is used as it is. Keeps sides and degrees. The result is
// a separate epoch, planned after views are sent, because the gap is computed several times, which
// takes milliseconds each for 1,000 members. nullopt if the graph is well mixed or not random
// regular under `policy`.
std::optional<RepairResult> Repair(const Graph& graph, const Policy& policy, Rng& rng);

// What Auto means for this many members, given the current graph.
Family Resolve(const Graph& current, size_t members, const Policy& policy);

// From `current` to `next`; used by Plan and Repair. O(members + edges).
Edits Diff(const Graph& current, const Graph& next);

}  // namespace grapevine::graph
