#pragma once

#include <cstdint>
#include <span>

#include "base/clock.h"
#include "base/mutex.h"
#include "worker/driver/script_state.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::script {

// Decides whether the weights that a script has built may replace a slow transfer of trained ones:
// see gossip::Joiner. A member offers that at the beginning of a job, if it has begun with them.
//
// Thread-safe. Borrows the buffer and the clock, which must outlive it.
class InitialWeights {
 public:
  // Of the job. The joiner's first exchanges undo a part of the training so far.
  static constexpr double kMostProgress = 0.1;

  // `buffer`: the shared buffer, which now has the weights that the script has built.
  InitialWeights(std::span<const float> buffer, const wire::ChunkGrid& grid, gossip::Digests frozen,
                 const Clock& clock);

  // For these two, see gossip::ScriptState.
  uint32_t digest() const;
  const gossip::InitialOffer* offer() const;

  // The buffer has been overwritten with the job's weights. Returns whether the offer begins.
  bool OnWeights();
  // `progress`: the share of the job that is done.
  void OnProgress(double progress);
  void Withdraw();  // also an offer that has not begun

 private:
  const std::span<const float> buffer_;
  const wire::ChunkGrid grid_;
  const Clock& clock_;
  const gossip::InitialOffer built_;

  mutable Mutex mutex_;
  bool overwritten_ ABSL_GUARDED_BY(mutex_) = false;
  Time offer_ends_ ABSL_GUARDED_BY(mutex_) = Time::min();
};

}  // namespace grapevine::script
