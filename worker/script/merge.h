#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace grapevine::script {

// The arithmetic of a hand-over for weights in Float32. rounded_merge.h has the same for weights
// that are rounded to 16 bits.
//
// Pure functions, safe from any thread. All spans of a call have the same elements.

// L2 norms, or their squares.
struct UpdateNorms {
  double update = 0;   // NaN if a weight of the script is not finite
  double weights = 0;  // before the update
};

// What the sidecar keeps of some weights. Thread-compatible.
struct ExactWeights {
  std::span<float> weights;    // those that count for the average
  std::span<float> base;       // the script's, at the last hand-over and with what it got since
  std::span<int16_t> updates;  // the last one, in bfloat16; only for the trained elements
};

// The squares of the norms, over the trained elements. Changes nothing: an exchange may send any
// weight at any time, so an update cannot be taken back.
UpdateNorms MeasureUpdate(const ExactWeights& own, std::span<const float> script);

// weights += script - base; base = script. The update of a weight that a mask has set to zero
// counts as 0: it only undoes the last changes, and extrapolating that would oscillate and grow.
void AddUpdate(const ExactWeights& own, std::span<const float> script);

// base = weights + lookahead * updates. `changes` gets what the script has to add for that.
void WriteChanges(const ExactWeights& own, float lookahead, std::span<float> changes);

// out = weights + prediction * updates
void ReadPredicted(const ExactWeights& own, float prediction, std::span<float> out);

float UpdateAt(const ExactWeights& own, size_t element);

}  // namespace grapevine::script
