#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "worker/gossip/view.h"

namespace grapevine::gossip {

// Decides when a member that leaves has exchanged its whole model with its last steps. If a
// neighbour leaves too, that exchange must also have the neighbour's last steps: only one of the
// two models is saved.
//
// Pure. Thread-compatible.
class Parting {
 public:
  // More than a script may take for its last step: see python/grapevine/_job/leaving.py.
  static constexpr Duration kLongestWait = std::chrono::seconds(6);

  // This member has made its last step.
  void Begin(Time now) { since_ = now; }
  bool has_begun() const { return since_.has_value(); }

  void OnAnnounced(MemberId peer, Time now) { last_steps_[peer] = now + kLongestWait; }
  void OnLastStep(MemberId peer, Time now) { last_steps_[peer] = now; }

  // An exchange of the elements [first, end) has completed. Returns for how many of the first
  // elements one has.
  size_t OnCompleted(Time begun, size_t first, size_t end,
                     const std::vector<Neighbour>& neighbours);

 private:
  std::optional<Time> since_;
  std::map<MemberId, Time> last_steps_;        // of those that leave; at the latest
  std::set<std::pair<size_t, size_t>> parts_;  // first and end of those that are exchanged
};

}  // namespace grapevine::gossip
