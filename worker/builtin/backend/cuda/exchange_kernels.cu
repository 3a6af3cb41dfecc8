#include <algorithm>
#include <cmath>

#include "worker/builtin/backend/cuda/exchange_kernels.h"
#include "worker/builtin/backend/cuda/launch.h"

namespace grapevine::backend::cuda {
namespace {

constexpr uint32_t kBlock = wire::kInt8Block;
constexpr uint32_t kBlockBytes = sizeof(float) + kBlock;
// Threads that look for the largest value of a block in parallel.
constexpr uint32_t kStrips = 64;

struct Float32Chunk {
  const float* values;
  GRAPEVINE_KERNEL float operator[](uint32_t i) const { return values[i]; }
};

struct BFloat16Chunk {
  const BFloat16* values;
  GRAPEVINE_KERNEL float operator[](uint32_t i) const { return values[i]; }
};

struct Int8Chunk {
  const std::byte* blocks;
  GRAPEVINE_KERNEL float operator[](uint32_t i) const {
    const std::byte* const block = blocks + size_t{i / kBlock} * kBlockBytes;
    const auto code = static_cast<int8_t>(block[sizeof(float) + i % kBlock]);
    return *reinterpret_cast<const float*>(block) * static_cast<float>(code);
  }
};

template <typename Chunk>
void Mix(Stream stream, Chunk own, Chunk peer, size_t size, float* scratch, float* weights,
         MixSums* result) {
  SumRows<1>(
      stream, {.n = static_cast<int>(size), .c = 1}, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t) {
        return [=](uint32_t i, Sums* sums) {
          const float mine = own[i];
          // Halved before the subtraction: exact, and it cannot overflow.
          const float half = peer[i] * 0.5f - mine * 0.5f;
          const float doubt = half * 0.0f;  // NaN if half is not finite
          sums->first += half * half + doubt;
          sums->second += mine * mine;
          if (doubt == 0) AddTo(weights + i, half);
        };
      },
      [=] GRAPEVINE_KERNEL(uint32_t, double halves, double norm) {
        result->distance_sq = 4 * halves;
        result->norm_sq = norm;
      });
}

void EncodeInt8(Stream stream, const float* values, uint32_t size, float* largest, std::byte* out) {
  const uint32_t blocks = DivideUp(size, kBlock);
  ForEach(stream, blocks * kStrips, [=] GRAPEVINE_KERNEL(uint32_t strip) {
    const uint32_t begin = strip / kStrips * kBlock;
    const uint32_t end = begin + kBlock < size ? begin + kBlock : size;
    float most = 0;
    for (uint32_t i = begin + strip % kStrips; i < end; i += kStrips) {
      const float value = fabsf(values[i]);
      if (!(value <= most)) most = value;  // a NaN stays
      if (most != most) break;
    }
    largest[strip] = most;
  });
  ForEach(stream, blocks, [=] GRAPEVINE_KERNEL(uint32_t block) {
    float* const strips = largest + block * kStrips;
    float most = strips[0];
    for (uint32_t i = 1; i < kStrips && most == most; ++i) {
      if (!(strips[i] <= most)) most = strips[i];
    }
    float scale = most / 127.0f;
    if (scale < wire::kLeastInt8Scale) scale = 0;
    // NaN also if a code times the scale would not be finite: Verify refuses it.
    if (!(scale * 128.0f * 0.0f == 0)) scale = NAN;
    *reinterpret_cast<float*>(out + size_t{block} * kBlockBytes) = scale;
    strips[0] = scale > 0 ? 127.0f / most : 0.0f;
  });
  ForEach(stream, size, [=] GRAPEVINE_KERNEL(uint32_t i) {
    const uint32_t block = i / kBlock;
    const float inverse = largest[block * kStrips];
    const int code = inverse > 0 ? static_cast<int>(rintf(values[i] * inverse)) : 0;
    out[size_t{block} * kBlockBytes + sizeof(float) + i % kBlock] = static_cast<std::byte>(code);
  });
}

}  // namespace

void AverageInPlace(Stream stream, size_t size, float* scratch, float* weights, float* others,
                    MixSums* sums) {
  SumRows<1>(
      stream, {.n = static_cast<int>(size), .c = 1}, scratch,
      [=] GRAPEVINE_KERNEL(uint32_t) {
        return [=](uint32_t i, Sums* partial) {
          const float mine = ValueOf(weights + i);
          const float half = ValueOf(others + i) * 0.5f - mine * 0.5f;
          const float doubt = half * 0.0f;
          partial->first += half * half + doubt;
          partial->second += mine * mine;
          if (!(doubt == 0)) return;
          AddTo(weights + i, half);
          AddTo(others + i, -half);
        };
      },
      [=] GRAPEVINE_KERNEL(uint32_t, double halves, double norm) {
        sums->distance_sq = 4 * halves;
        sums->norm_sq = norm;
      });
}

size_t ExchangeScratch(size_t size) {
  return std::max(SumRowsScratch(1), (size + kBlock - 1) / kBlock * kStrips);
}

void EncodeChunk(Stream stream, Encoding encoding, const float* values, size_t size, float* scratch,
                 std::byte* out) {
  if (encoding == Encoding::kInt8) return EncodeInt8(stream, values, size, scratch, out);
  auto* const halves = reinterpret_cast<BFloat16*>(out);
  ForEach(stream, size, [=] GRAPEVINE_KERNEL(uint32_t i) { halves[i] = values[i]; });
}

void MixChunk(Stream stream, Encoding encoding, const std::byte* own, const std::byte* peer,
              size_t size, float* scratch, float* weights, MixSums* sums) {
  switch (encoding) {
    case Encoding::kFloat32:
      return Mix(stream, Float32Chunk{reinterpret_cast<const float*>(own)},
                 Float32Chunk{reinterpret_cast<const float*>(peer)}, size, scratch, weights, sums);
    case Encoding::kBFloat16:
      return Mix(stream, BFloat16Chunk{reinterpret_cast<const BFloat16*>(own)},
                 BFloat16Chunk{reinterpret_cast<const BFloat16*>(peer)}, size, scratch, weights,
                 sums);
    case Encoding::kInt8:
      return Mix(stream, Int8Chunk{own}, Int8Chunk{peer}, size, scratch, weights, sums);
    case Encoding::kDelta4:
    case Encoding::kDelta3:
      return;  // store::DeltaCoder mixes them as Float32
  }
}

}  // namespace grapevine::backend::cuda
