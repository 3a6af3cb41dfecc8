#include "worker/wire/delta.h"

#include <bit>
#include <cmath>
#include <cstring>

#include "base/check.h"
#include "worker/wire/average.h"
#include "worker/wire/kernel.h"

namespace grapevine::wire {
namespace {

typedef int32_t Integers __attribute__((vector_size(32)));
typedef uint32_t Words __attribute__((vector_size(32)));
constexpr uint32_t kColumns = sizeof(Words) / sizeof(uint32_t);
constexpr uint32_t kRows = kDeltaBlock / kColumns;
constexpr int kMostBits = 4;

// 2^32 divided by the golden ratio: its multiples spread the shifts of a block evenly.
constexpr uint32_t kShiftStride = 0x9e3779b9;

// The reach that is aimed at, in mean absolute differences: 6 standard deviations. The mean square
// would not do: the codes' own noise adds to it, so it grows until the model is lost.
constexpr float kReach = 7.5f;
constexpr int kScalesToDouble = 4;

int BitsOf(Encoding encoding) {
  GRAPEVINE_CHECK(IsDelta(encoding));
  return encoding == Encoding::kDelta4 ? 4 : 3;
}

// Exactly the same on all machines.
float StepOf(uint8_t scale, int bits) {
  constexpr float kRoots[kScalesToDouble] = {1.0f, 1.18920712f, 1.41421356f, 1.68179283f};
  const int exponent = scale / kScalesToDouble - 24 - (bits - 1);
  return kRoots[scale % kScalesToDouble] * std::bit_cast<float>((exponent + 127) << 23);
}

// What the differences of the codes of a block were like.
struct Spread {
  int sum = 0;  // of their absolute values
  int not_zero = 0;
  int at_edge = 0;  // how many are in the last quarter of the reach
};

// The least change of a scale. It goes by the weights that differ, which may be few of the block.
int LeastChange(const Spread& spread) {
  // The codes are random: the differences are far out of reach.
  if (spread.at_edge > 4 && spread.at_edge * 4 > spread.not_zero) return kMostScaleRise;
  if (spread.at_edge > 2) return spread.at_edge * 10 > spread.not_zero ? kScalesToDouble : 1;
  if (spread.at_edge > 0) return 0;
  // Equal weights say little about the next difference.
  return spread.sum > spread.not_zero || spread.sum == 0 ? -1 : -kScalesToDouble;
}

uint8_t NextScale(uint8_t scale, const Spread& spread, size_t elements, int bits) {
  int change = LeastChange(spread);
  if (spread.sum > 0) {
    const float mean = static_cast<float>(spread.sum) / static_cast<float>(elements << (bits - 1));
    const float wanted = kScalesToDouble * std::log2(kReach * mean);
    change = std::max(change, static_cast<int>(std::lround(wanted)));
  }
  return static_cast<uint8_t>(std::clamp(scale + change, 0, 255));
}

// The finaliser of SplitMix64.
uint32_t Scrambled(uint64_t seed) {
  seed = (seed ^ (seed >> 30)) * 0xbf58476d1ce4e5b9;
  seed = (seed ^ (seed >> 27)) * 0x94d049bb133111eb;
  return static_cast<uint32_t>(seed >> 32);
}

// Converts between planes and packed codes, in both directions. Packed, the code of row r is nibble
// r / 4 of vector r % 4.
[[gnu::always_inline]] inline void Transpose(Words (&vectors)[kMostBits]) {
  const auto swap_bits = [](Words& low, Words& high, int distance, uint32_t mask) {
    const Words differing = (low >> distance ^ high) & mask;
    high ^= differing;
    low ^= differing << distance;
  };
  swap_bits(vectors[0], vectors[1], 1, 0x55555555);
  swap_bits(vectors[2], vectors[3], 1, 0x55555555);
  swap_bits(vectors[0], vectors[2], 2, 0x33333333);
  swap_bits(vectors[1], vectors[3], 2, 0x33333333);
}

[[gnu::always_inline]] inline int CountOnes(const Words& words) {
  uint64_t pairs[sizeof words / sizeof(uint64_t)];
  std::memcpy(pairs, &words, sizeof words);
  int count = 0;
  for (const uint64_t bits : pairs) count += std::popcount(bits);
  return count;
}

// Returns the sum of the squares.
GRAPEVINE_CLONED float EncodeBlock(const float* values, float inverse_step, uint32_t first_shift,
                                   int bits, std::byte* out) {
  Words shifts = first_shift + kShiftStride * Words{0, 1, 2, 3, 4, 5, 6, 7};
  Words codes[kMostBits] = {};
  Floats squares[2] = {};
  for (uint32_t row = 0; row < kRows; row += kMostBits) {
#pragma GCC unroll 4
    for (uint32_t i = 0; i < kMostBits; ++i, shifts += kShiftStride * kColumns) {
      Floats weights;
      std::memcpy(&weights, values + (row + i) * kColumns, sizeof weights);
      squares[i % 2] += weights * weights;
      const Floats shift = __builtin_convertvector(reinterpret_cast<Integers>(shifts), Floats);
      // A point beyond 2^22 has its own low bits. They differ where weights do, so the scale grows.
      const auto point =
          reinterpret_cast<Words>(weights * inverse_step + shift * 0x1p-32f + kRoundingMagic);
      codes[i] = codes[i] >> kMostBits | point << (kRows - kMostBits);
    }
  }
  Transpose(codes);
#pragma GCC unroll 4
  for (int bit = 0; bit < kMostBits; ++bit) {
    if (bit < bits)
      std::memcpy(out + static_cast<size_t>(bit) * sizeof(Words), &codes[bit], sizeof(Words));
  }
  const Floats sums = squares[0] + squares[1];
  float sum = 0;
  for (uint32_t lane = 0; lane < kColumns; ++lane) sum += sums[lane];
  return sum;
}

GRAPEVINE_CLONED Spread DecodeBlock(const std::byte* own, const std::byte* peer, float step,
                                    int bits, float* out) {
  // Subtracts all codes at once, plane by plane.
  Words codes[kMostBits] = {}, borrow = {};
#pragma GCC unroll 4
  for (int bit = 0; bit < kMostBits; ++bit) {
    if (bit == bits) break;
    Words mine, theirs;
    std::memcpy(&mine, own + static_cast<size_t>(bit) * sizeof mine, sizeof mine);
    std::memcpy(&theirs, peer + static_cast<size_t>(bit) * sizeof theirs, sizeof theirs);
    codes[bit] = theirs ^ mine ^ borrow;
    borrow = (~theirs & mine) | (~(theirs ^ mine) & borrow);
  }
  // The bits of each difference, from the highest. A code of 3 bits counts as twice its value.
  const bool has_four = bits == kMostBits;
  const Words sign = has_four ? codes[3] : codes[2], high = has_four ? codes[2] : codes[1];
  const Words middle = has_four ? codes[1] : codes[0], low = has_four ? codes[0] : Words{};
  Spread spread{.not_zero = CountOnes(sign | high | middle | low),
                // 6 and 7, or -6 to -8
                .at_edge = CountOnes((~sign & high & middle) | (sign & ~high & ~(middle & low)))};
  // -8 becomes 0, since that difference has the same code with both signs.
  codes[3] = sign & (high | middle | low);
  if (!has_four) codes[2] = codes[3];
  Transpose(codes);
  Integers sums = {};
  for (uint32_t row = 0; row < kRows; row += kMostBits) {
#pragma GCC unroll 4
    for (uint32_t i = 0; i < kMostBits; ++i) {
      const Integers code =
          reinterpret_cast<Integers>(codes[i] << (kRows - kMostBits - row)) >> (kRows - kMostBits);
      sums += code < 0 ? -code : code;
      const Floats difference = __builtin_convertvector(code, Floats) * step;
      std::memcpy(out + (row + i) * kColumns, &difference, sizeof difference);
    }
  }
  for (uint32_t lane = 0; lane < kColumns; ++lane) spread.sum += sums[lane];
  return spread;
}

}  // namespace

uint8_t ScaleFor(float difference) {
  const float scale = kScalesToDouble * (std::log2(kReach * difference) + 24);
  return static_cast<uint8_t>(std::clamp(scale, 0.0f, 255.0f));
}

size_t DeltaBytes(Encoding encoding, size_t elements) {
  return DeltaBlocks(elements) * static_cast<size_t>(BitsOf(encoding)) * sizeof(Words);
}

size_t RangeBytes(Encoding encoding, const Range& range, size_t trained) {
  const size_t coded = IsDelta(encoding) ? CodedIn(range, trained) : range.elements;
  return PayloadBytes(encoding, coded) + (range.elements - coded) * sizeof(float);
}

double EncodeDelta(Encoding encoding, std::span<const float> values,
                   std::span<const uint8_t> scales, uint64_t seed, std::span<std::byte> out) {
  GRAPEVINE_CHECK(out.size() == DeltaBytes(encoding, values.size()));
  GRAPEVINE_CHECK(scales.size() == DeltaBlocks(values.size()));
  const int bits = BitsOf(encoding);
  const size_t block_bytes = DeltaBytes(encoding, kDeltaBlock);
  float filled[kDeltaBlock] = {};
  double norm_sq = 0;
  for (size_t block = 0; block < scales.size(); ++block) {
    const auto rest = values.subspan(block * kDeltaBlock);
    const bool whole = rest.size() >= kDeltaBlock;
    if (!whole) std::ranges::copy(rest, filled);
    norm_sq += static_cast<double>(
        EncodeBlock(whole ? rest.data() : filled, 1 / StepOf(scales[block], bits),
                    Scrambled(seed + block), bits, &out[block * block_bytes]));
  }
  return norm_sq;
}

void DecodeDelta(Encoding encoding, std::span<const std::byte> own, std::span<const std::byte> peer,
                 std::span<uint8_t> scales, std::span<float> difference) {
  GRAPEVINE_CHECK(own.size() == DeltaBytes(encoding, difference.size()));
  GRAPEVINE_CHECK(peer.size() == own.size() && scales.size() == DeltaBlocks(difference.size()));
  const int bits = BitsOf(encoding);
  const size_t block_bytes = DeltaBytes(encoding, kDeltaBlock);
  float filled[kDeltaBlock];
  for (size_t block = 0; block < scales.size(); ++block) {
    const auto rest = difference.subspan(block * kDeltaBlock);
    const bool whole = rest.size() >= kDeltaBlock;
    const Spread spread =
        DecodeBlock(&own[block * block_bytes], &peer[block * block_bytes],
                    StepOf(scales[block], bits), bits, whole ? rest.data() : filled);
    if (!whole) std::copy_n(filled, rest.size(), rest.begin());
    scales[block] = NextScale(scales[block], spread, std::min(rest.size(), kDeltaBlock), bits);
  }
}

}  // namespace grapevine::wire
