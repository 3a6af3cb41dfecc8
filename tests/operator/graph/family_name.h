#pragma once

#include <string_view>

#include "operator/graph/planner.h"

namespace grapevine::graph {

inline std::string_view FamilyName(Family family) {
  constexpr std::string_view kNames[] = {"Auto", "Complete",    "RandomRegular",
                                         "Ring", "Exponential", "Star"};
  return kNames[static_cast<int>(family)];
}

}  // namespace grapevine::graph
