#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "worker/script/merge.h"

namespace grapevine::script {

// Chooses the part that a script hands over next: the chunks that the exchange is about to reach.
// Exchanges go through the model in ascending order and at a steady speed (gossip::Throttle), so
// both ends choose the same chunks without a message. A wrong choice only makes a change older.
//
// If the peer drives exchanges much faster, the chunks take turns.
//
// Pure. Thread-compatible.
class PartSchedule {
 public:
  // Chunks that no exchange reaches are handed over after so many cycles, for new workers.
  static constexpr double kMostCycles = 4;

  explicit PartSchedule(uint32_t chunks) : merged_at_(chunks), changed_(chunks) {}

  void NoteMerged(const Part& part);
  // Chooses the chunks whose changes the script gets. `mixed`: since the last hand back.
  // `share`, here and in Next: of the model, that a hand-over can afford.
  Chunks TakeChanged(const Chunks& mixed, uint32_t next_to_mix, double share);
  Chunks TakeAllChanged(const Chunks& mixed);
  Chunks Next(uint32_t next_to_mix, double share) const;

 private:
  bool CanFollow(double planned) const;

  int64_t hand_overs_ = 0;
  std::vector<int64_t> merged_at_;
  std::vector<bool> changed_;  // and the script has not got that
  bool moves_ = false;         // an exchange has, between the last two hand backs
  double speed_ = 0;  // of exchanges while they move, in chunks for each hand-over; 0: not known
};

}  // namespace grapevine::script
