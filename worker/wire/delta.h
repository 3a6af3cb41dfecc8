#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>

#include "worker/wire/chunk_grid.h"
#include "worker/wire/encoding.h"

namespace grapevine::wire {

// Codes of 4 or 3 bits, from which two members both get the difference of their weights. This is
// modulo quantisation, as in Moniqua (Lu and De Sa, ICML 2020), with a random shift that both
// share.
//
// Both round their weights to the same lattice, floor(weight / step + shift), and send the last
// bits of the lattice point. The difference of two codes, as a signed number, times the step is the
// difference of the weights: right on average, and zero where they are equal. Both ends compute the
// same number but for its sign, so mixing keeps the sum of the two models in any case. A difference
// beyond the codes' reach is wrong by a multiple of twice the reach.
//
// Each block of weights has a scale of one byte. Its reach is 2^(scale / 4 - 24), which is 8 steps
// in Delta4 and 4 in Delta3. A block has one plane of 8 little-endian u32 for each bit of a code,
// the lowest first. Weight i of the block is bit i / 8 of word i % 8. The last block is filled up
// with zeros.
//
// Pure functions, safe from any thread.

inline constexpr size_t kDeltaBlock = 256;
// For weights that were never exchanged. Too fine a lattice only delays their mixing by a few
// exchanges, whereas too coarse a one adds noise.
inline constexpr uint8_t kFirstScale = 60;
// By so much a scale rises if the differences are far out of its reach.
inline constexpr int kMostScaleRise = 12;

// The scale for this mean absolute difference. REQUIRES: finite and not negative.
uint8_t ScaleFor(float difference);

inline size_t DeltaBlocks(size_t elements) { return (elements + kDeltaBlock - 1) / kDeltaBlock; }
size_t DeltaBytes(Encoding encoding, size_t elements);

// How many elements at the beginning of `range` are sent as codes: those below `trained`. The
// others are statistics of normalisations, and follow as Float32, since the noise of codes could
// make a variance negative.
inline size_t CodedIn(const Range& range, size_t trained) {
  return range.offset < trained ? std::min(range.elements, trained - range.offset) : 0;
}

// The size of the payload of `range`, in any encoding.
size_t RangeBytes(Encoding encoding, const Range& range, size_t trained);

// `seed` chooses the shifts, and must be the same at both ends. Returns ||values||^2.
// REQUIRES: a scale for each block, and DeltaBytes in `out`.
double EncodeDelta(Encoding encoding, std::span<const float> values,
                   std::span<const uint8_t> scales, uint64_t seed, std::span<std::byte> out);

// difference = peer - own, finite whatever the codes are. Replaces the scales by those for the next
// exchange, which are the same at both ends. REQUIRES: the scales that both have encoded with.
void DecodeDelta(Encoding encoding, std::span<const std::byte> own, std::span<const std::byte> peer,
                 std::span<uint8_t> scales, std::span<float> difference);

}  // namespace grapevine::wire
