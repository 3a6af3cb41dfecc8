#pragma once

#include <cstdint>
#include <utility>

namespace grapevine::gossip {

// Keeps a script's edit of its weights, such as pruning, out of the models of workers that are
// about to make the same edit. They would make it on weights that have half of it already.
//
// Two members exchange only if each has passed the other's last edit: it has made one at about the
// same step, or has gone on without one.
//
// Pure. Thread-compatible.
struct EditOrder {
  // Workers of different speeds count the job's steps a little differently.
  static constexpr uint32_t kMarginSteps = 2;
  // After so many, a member no longer waits for one that is behind.
  static constexpr uint32_t kMostSteps = 200;

  // An edit may follow the hand-over of its step, so the weights are only known to have all edits
  // up to the step of the hand-over before.
  void OnHandOver(uint32_t step) {
    passed = std::exchange(latest, step);
    if (step >= edited + kMostSteps) edited = 0;
  }
  void OnEdit(uint32_t step) { edited = step + 1; }

  bool MayMixWith(const EditOrder& peer) const { return HasPassed(peer) && peer.HasPassed(*this); }
  bool HasPassed(const EditOrder& peer) const {
    return peer.edited == 0 || passed >= peer.edited + kMarginSteps ||
           (edited != 0 && edited + kMarginSteps >= peer.edited);
  }

  uint32_t passed = 0;
  uint32_t edited = 0;  // 1 + the step of the hand-over that had its last edit; 0: none
  uint32_t latest = 0;
};

}  // namespace grapevine::gossip
