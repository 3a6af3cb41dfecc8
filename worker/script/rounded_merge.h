#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "worker/script/merge.h"
#include "worker/wire/average.h"

namespace grapevine::script {

// The arithmetic of a hand-over for weights that are rounded to 16 bits. Each function does what
// its namesake in merge.h does. python/grapevine/_weights/codes.py has the script's half.
//
// A block of weights shares an exponent E, and a code c means c * 2^(E - 140). The script's E is
// the biased exponent of the block's largest magnitude, at least 32, and 255 if a weight is not
// finite. So a weight is known to 2^-14 of that magnitude, and its code is at most 2^14.
//
// The script keeps its exact weights, so their rounding loses nothing. What an exchange adds is
// rounded alike at both ends, unless their exponents differ.
//
// Pure functions, safe from any thread. All spans of a call have the same whole blocks.

inline constexpr size_t kCodeBlock = 32;

// In the shared buffer: the script's weights, or its changes. Thread-compatible.
struct Codes {
  std::span<int16_t> codes;
  std::span<uint8_t> exponents;
};

// What the sidecar keeps of some weights, as codes with the same exponents. Thread-compatible.
struct RoundedWeights {
  std::span<int16_t> base;
  std::span<int16_t> offsets;  // weights - base
  std::span<int16_t> updates;
  std::span<uint8_t> exponents;
};

UpdateNorms MeasureUpdate(const RoundedWeights& own, const Codes& script);
void AddUpdate(const RoundedWeights& own, const Codes& script);
// REQUIRES: 0 <= lookahead <= 1.
void WriteChanges(const RoundedWeights& own, float lookahead, const Codes& changes);
void ReadPredicted(const RoundedWeights& own, float prediction, std::span<float> out);
float UpdateAt(const RoundedWeights& own, size_t element);

// weights += changes. REQUIRES: they are finite.
void AddChanges(const RoundedWeights& own, std::span<const float> changes);
// As wire::MixInto, for two whole payloads in Float32. It stops at a block that is not finite.
wire::MixResult MixInto(const RoundedWeights& own, const std::byte* sent, const std::byte* arrived);

// base = weights. It does not touch the updates.
void Round(std::span<const float> weights, const RoundedWeights& own);
void ReadBase(const RoundedWeights& own, std::span<float> out);

}  // namespace grapevine::script
