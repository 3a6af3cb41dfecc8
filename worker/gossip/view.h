#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "api/member.h"
#include "base/clock.h"
#include "worker/wire/message.h"

namespace grapevine::gossip {

using api::Side;
using wire::MemberId;

struct Neighbour {
  MemberId member = 0;
  std::string address;

  bool operator==(const Neighbour&) const = default;
};

// Where a member is in the tree over which all members average at once; all its neighbours there
// are neighbours in the view, too.
struct TreePlace {
  MemberId above = 0;  // 0 at the root, and if there is no tree
  std::vector<MemberId> below;

  bool operator==(const TreePlace&) const = default;
};

// By how much later than others a member may get a view. Until then it may refuse its neighbours.
inline constexpr Duration kViewLag = 1s;

// What one member is told: which side it is on and with whom it may exchange. `epoch` says only
// which of two views from the coordinator is newer; epochs of different members are never compared.
struct View {
  uint64_t epoch = 0;
  Side side = Side::kPassive;
  std::vector<Neighbour> neighbours;
  TreePlace tree;

  bool operator==(const View&) const = default;
};

}  // namespace grapevine::gossip
