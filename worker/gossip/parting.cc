#include "worker/gossip/parting.h"

#include <algorithm>

namespace grapevine::gossip {

size_t Parting::OnCompleted(Time begun, size_t first, size_t end,
                            const std::vector<Neighbour>& neighbours) {
  const auto has_later_step = [&](const Neighbour& each) {
    const auto last = last_steps_.find(each.member);
    return last != last_steps_.end() && begun < last->second;
  };
  if (since_ && begun >= *since_ && std::ranges::none_of(neighbours, has_later_step))
    parts_.emplace(first, end);
  size_t covered = 0;
  for (const auto& [from, to] : parts_) {
    if (from <= covered) covered = std::max(covered, to);
  }
  return covered;
}

}  // namespace grapevine::gossip
