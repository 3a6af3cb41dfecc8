// The library that a script's process loads for float32 weights on the CPU. It does in one pass
// what python/grapevine/_weights/codes.py defines, and tests/python/codes_test.py compares them.

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>

#if defined(__x86_64__)
#define GRAPEVINE_CLONED __attribute__((target_clones("avx512f", "avx2", "default")))
#else
#define GRAPEVINE_CLONED
#endif

namespace grapevine::codes {

// Contiguous weights, and the number of their first code.
struct Segment {
  float* weights;
  size_t first;
  size_t size;
};

namespace {

constexpr size_t kBlock = 32;
constexpr int kLeastExponent = 32;
constexpr int kBias = 140;
constexpr int kFloatBias = 127;
constexpr int kFractionBits = 23;
// 1.5 * 2^23: adding it leaves the rounded integer in the low bits of a small float.
constexpr float kRounding = 12582912.0f;

// A core gets more from memory if it reads at several distant places in turn. That gains more than
// prefetching or non-temporal stores do.
constexpr size_t kStreams = 4;

[[gnu::always_inline]] inline float PowerOfTwo(int exponent) {
  return std::bit_cast<float>((exponent + kFloatBias) << kFractionBits);
}

[[gnu::always_inline]] inline void EncodeBlock(const float* __restrict weights,
                                               int16_t* __restrict codes, uint8_t& exponent) {
  int32_t largest = 0;  // as integers, magnitudes keep their order, and NaNs come last
#pragma GCC unroll 1    // or the loop is unrolled before it can be vectorised
  for (size_t i = 0; i < kBlock; ++i) {
    largest = std::max(largest, std::bit_cast<int32_t>(weights[i]) & INT32_MAX);
  }
  exponent = static_cast<uint8_t>(std::max(largest >> kFractionBits, kLeastExponent));
  const float scale = PowerOfTwo(kBias - exponent);
  for (size_t i = 0; i < kBlock; ++i) {
    const float rounded = weights[i] * scale + kRounding;
    codes[i] = static_cast<int16_t>(std::bit_cast<int32_t>(rounded));
  }
}

[[gnu::always_inline]] inline void AddWithinBlock(float* __restrict weights, size_t size,
                                                  const int16_t* __restrict codes,
                                                  uint8_t exponent) {
  const float step = PowerOfTwo(exponent - kBias);
  for (size_t i = 0; i < size; ++i) weights[i] += static_cast<float>(codes[i]) * step;
}

GRAPEVINE_CLONED void EncodeBlocks(const float* weights, size_t blocks, int16_t* codes,
                                   uint8_t* exponents) {
  const size_t apart = (blocks + kStreams - 1) / kStreams;
  for (size_t first = 0; first < apart; ++first) {
    for (size_t at = first; at < blocks; at += apart) {
      EncodeBlock(weights + at * kBlock, codes + at * kBlock, exponents[at]);
    }
  }
}

GRAPEVINE_CLONED void AddBlocks(float* weights, size_t blocks, const int16_t* codes,
                                const uint8_t* exponents) {
  const size_t apart = (blocks + kStreams - 1) / kStreams;
  for (size_t first = 0; first < apart; ++first) {
    for (size_t at = first; at < blocks; at += apart) {
      AddWithinBlock(weights + at * kBlock, kBlock, codes + at * kBlock, exponents[at]);
    }
  }
}

// Cuts the segments into runs of whole blocks, and pieces of blocks that several segments share.
void ForEachPiece(std::span<const Segment> segments, const auto& whole, const auto& partial) {
  for (auto [weights, first, left] : segments) {
    while (left > 0) {
      size_t size = std::min(left, kBlock - first % kBlock);
      if (size == kBlock) {
        size = left / kBlock * kBlock;
        whole(weights, first, size);
      } else {
        partial(weights, first, size);
      }
      weights += size;
      first += size;
      left -= size;
    }
  }
}

}  // namespace

// REQUIRES: the segments ascend, and together they have all or nothing of each block.
extern "C" void GrapevineEncode(const Segment* segments, size_t count, int16_t* codes,
                                uint8_t* exponents) {
  const auto whole = [&](const float* weights, size_t first, size_t size) {
    EncodeBlocks(weights, size / kBlock, codes + first, exponents + first / kBlock);
  };
  std::array<float, kBlock> shared{};
  ForEachPiece({segments, count}, whole, [&](const float* weights, size_t first, size_t size) {
    std::copy_n(weights, size, &shared[first % kBlock]);
    if ((first + size) % kBlock == 0) whole(shared.data(), first + size - kBlock, kBlock);
  });
}

extern "C" void GrapevineAdd(const Segment* segments, size_t count, const int16_t* codes,
                             const uint8_t* exponents) {
  ForEachPiece(
      {segments, count},
      [&](float* weights, size_t first, size_t size) {
        AddBlocks(weights, size / kBlock, codes + first, exponents + first / kBlock);
      },
      [&](float* weights, size_t first, size_t size) {
        AddWithinBlock(weights, size, codes + first, exponents[first / kBlock]);
      });
}

}  // namespace grapevine::codes
