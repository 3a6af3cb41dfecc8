#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/clock.h"

namespace grapevine::gossip {

// Chunks of the store, in ascending order.
using Chunks = std::vector<uint32_t>;
// nullopt: the whole model.
using ModelPart = std::optional<Chunks>;

inline constexpr uint32_t kNoLimit = UINT32_MAX;

// For a script that hands over a part of its model in each step. Exchanges go through the model in
// ascending order. The script hands over what they need next, and they go only as far as it has got
// (ExchangeLimit). So a weight is rarely averaged, but then with its latest value.
//
// A chunk is fresh from its hand-over until an exchange passes it, for a few hand-overs at most.
//
// Pure. Thread-compatible.
class FreshParts {
 public:
  // Chunks that no exchange reaches are handed over once in so many passes, for new workers.
  static constexpr int64_t kMostPasses = 4;

  explicit FreshParts(uint32_t chunks) : chunks_(chunks) {}

  // `pause`: without another hand-over in this time, the script has paused.
  void OnHandOver(Time now, const ModelPart& part, Duration pause);
  // An exchange begins at this chunk, or has passed all chunks before it.
  void OnBegun(uint32_t chunk) { next_ = chunk; }
  void OnReached(uint32_t chunk);

  // The first chunk from this one on that is not fresh. kNoLimit if there is none, if the script
  // hands over its whole model, and while it has paused.
  uint32_t LimitFrom(Time now, uint32_t chunk) const;
  // Whether the last hand-over had a part, and exchanges have passed all of it.
  bool IsExchanged() const;
  // What the script is to hand over next, if it can afford this share of the model.
  ModelPart Next(double share) const;

 private:
  struct Chunk {
    int64_t handed_over_at = 0;
    bool passed = true;  // since then
  };

  bool IsFresh(const Chunk& chunk, int64_t hand_overs) const;

  std::vector<Chunk> chunks_;
  int64_t hand_overs_ = 0;
  Time in_parts_until_ = Time::min();
  uint32_t next_ = 0;  // that an exchange will pass; may be the end of the model
};

}  // namespace grapevine::gossip
