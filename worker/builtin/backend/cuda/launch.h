#pragma once

#include <cstddef>
#include <cstdint>

#include "worker/builtin/backend/cuda/device.h"
#include "worker/builtin/backend/element.h"
#ifdef __CUDACC__
#define GRAPEVINE_KERNEL __device__
#else
#include <atomic>

#include "worker/builtin/backend/cuda/host_stream.h"
#define GRAPEVINE_KERNEL
#endif

// How kernels run. Only for .cu files.
namespace grapevine::backend::cuda {

constexpr uint32_t DivideUp(uint32_t a, uint32_t b) { return (a + b - 1) / b; }

// Runs body(i) for each i below `count`, in any order and at once.
#ifdef __CUDACC__
template <typename Body>
__global__ void RunBody(uint32_t count, Body body) {
  const uint32_t i = blockIdx.x * blockDim.x + threadIdx.x;
  if (i < count) body(i);
}
template <typename Body>
void ForEach(Stream stream, uint32_t count, Body body) {
  constexpr uint32_t kThreads = 256;
  if (count > 0) RunBody<<<DivideUp(count, kThreads), kThreads, 0, stream>>>(count, body);
}
#else
template <typename Body>
void ForEach(Stream stream, uint32_t count, Body body) {
  stream->Run([count, body] {
    for (uint32_t i = 0; i < count; ++i) body(i);
  });
}
#endif

// Atomic, for memory that other streams add to at the same time.
GRAPEVINE_KERNEL inline void AddTo(float* sum, float value) {
#ifdef __CUDACC__
  atomicAdd(sum, value);
#else
  std::atomic_ref<float>(*sum).fetch_add(value, std::memory_order_relaxed);
#endif
}
GRAPEVINE_KERNEL inline float ValueOf(float* sum) {
#ifdef __CUDACC__
  return *static_cast<volatile float*>(sum);
#else
  return std::atomic_ref<float>(*sum).load(std::memory_order_relaxed);
#endif
}

struct alignas(8) Sums {  // read or written in one access
  float first = 0, second = 0;
};

// Adds up `count` rows of partial sums and calls finish(column, first, second) with the totals.
#ifdef __CUDACC__
constexpr uint32_t kAdders = 256;  // threads that add up one column: a block
template <typename Finish>
__global__ void RunTotals(const Sums* partial, uint32_t count, Finish finish) {
  __shared__ double firsts[kAdders], seconds[kAdders];
  const uint32_t adder = threadIdx.x, column = blockIdx.x, columns = gridDim.x;
  double first = 0, second = 0;
  for (uint32_t row = adder; row < count; row += kAdders) {
    first += partial[row * columns + column].first;
    second += partial[row * columns + column].second;
  }
  firsts[adder] = first;
  seconds[adder] = second;
  for (uint32_t left = kAdders / 2; left > 0; left /= 2) {
    __syncthreads();
    if (adder >= left) continue;
    firsts[adder] += firsts[adder + left];
    seconds[adder] += seconds[adder + left];
  }
  if (adder == 0) finish(column, firsts[0], seconds[0]);
}
template <typename Finish>
void Totals(Stream stream, const Sums* partial, uint32_t count, uint32_t columns, Finish finish) {
  RunTotals<<<columns, kAdders, 0, stream>>>(partial, count, finish);
}
#else
template <typename Finish>
void Totals(Stream stream, const Sums* partial, uint32_t count, uint32_t columns, Finish finish) {
  ForEach(stream, columns, [=](uint32_t column) {
    double first = 0, second = 0;
    for (uint32_t row = 0; row < count; ++row) {
      first += partial[row * columns + column].first;
      second += partial[row * columns + column].second;
    }
    finish(column, first, second);
  });
}
#endif

// Threads of a block that adds up rows, and the most blocks that do. A block leaves one row of
// partial sums.
constexpr uint32_t kSumThreads = 256;
constexpr uint32_t kMostSumBlocks = 1 << 10;
// Adjacent packs that a block reads of each row, and the most channels in a pack.
constexpr uint32_t kMostPacks = 32;
constexpr uint32_t kMostWidth = 8;
constexpr uint32_t kPartialSums = kMostSumBlocks * kMostPacks * kMostWidth;
// The fewest rows that a thread adds up: fewer are not worth a partial sum.
constexpr uint32_t kLeastRows = 4;

// Floats that SumRows needs beside its operands.
constexpr size_t SumRowsScratch(uint32_t channels) {
  return size_t{channels > kPartialSums ? channels : kPartialSums} * sizeof(Sums) / sizeof(float);
}

#ifdef __CUDACC__
template <int kWidth, typename Term>
__global__ void __launch_bounds__(kSumThreads)
    RunSums(uint32_t rows, uint32_t packs, Sums* partial, Term term) {
  __shared__ Sums shared[kSumThreads];
  const uint32_t x = threadIdx.x, y = threadIdx.y, pack = blockIdx.x * blockDim.x + x;
  Sums sums[kWidth];
  if (pack < packs) {
    const auto add = term(pack);
    constexpr uint32_t kAtOnce = 4;  // without a condition in between, so that all are read first
    const uint32_t step = gridDim.y * blockDim.y;
    uint32_t row = blockIdx.y * blockDim.y + y;
    for (; row + (kAtOnce - 1) * step < rows; row += kAtOnce * step) {
#pragma unroll
      for (uint32_t k = 0; k < kAtOnce; ++k) add(row + k * step, sums);
    }
    for (; row < rows; row += step) add(row, sums);
  }
  Sums* const own = shared + y * blockDim.x + x;
#pragma unroll
  for (int k = 0; k < kWidth; ++k) {
    __syncthreads();
    *own = sums[k];
    for (uint32_t left = blockDim.y / 2; left > 0; left /= 2) {
      __syncthreads();
      if (y >= left) continue;
      own->first += own[left * blockDim.x].first;
      own->second += own[left * blockDim.x].second;
    }
    if (y == 0 && pack < packs) partial[(blockIdx.y * packs + pack) * kWidth + k] = *own;
  }
}

// As many blocks as the GPU runs at once, since more would wait for the first ones to end.
template <typename Kernel>
uint32_t BlocksAtOnce(Kernel kernel) {
  int gpu = 0, processors = 0, each = 0;
  cudaGetDevice(&gpu);
  cudaDeviceGetAttribute(&processors, cudaDevAttrMultiProcessorCount, gpu);
  cudaOccupancyMaxActiveBlocksPerMultiprocessor(&each, kernel, kSumThreads, 0);
  const uint32_t blocks = processors * each;
  return blocks < 1 ? 1 : blocks < kMostSumBlocks ? blocks : kMostSumBlocks;
}
#endif

// Calls term(pack), and what that returns as add(row, sums), once for each row and pack, to add to
// `sums`. Then calls finish(channel, first, second) with the totals. A row is a pixel of a sample.
template <int kWidth, typename Term, typename Finish>
void SumRows(Stream stream, const Shape& shape, float* scratch, Term term, Finish finish) {
  static_assert(kWidth <= kMostWidth);
  const uint32_t channels = shape.c, packs = channels / kWidth;
  const uint32_t rows = shape.size() / channels;
  Sums* const partial = reinterpret_cast<Sums*>(scratch);
#ifdef __CUDACC__
  static const uint32_t at_once = BlocksAtOnce(RunSums<kWidth, Term>);
  uint32_t x = 1;
  while (x < packs && x < kMostPacks) x *= 2;
  const uint32_t y = kSumThreads / x, across = DivideUp(packs, x);
  uint32_t count = at_once / across;
  if (count > DivideUp(rows, kLeastRows * y)) count = DivideUp(rows, kLeastRows * y);
  if (count < 1) count = 1;
  RunSums<kWidth><<<dim3(across, count), dim3(x, y), 0, stream>>>(rows, packs, partial, term);
#else
  uint32_t count = kPartialSums / channels;
  if (count > DivideUp(rows, kLeastRows)) count = DivideUp(rows, kLeastRows);
  if (count < 1) count = 1;
  ForEach(stream, count * packs, [=](uint32_t i) {
    const auto add = term(i % packs);
    Sums sums[kWidth];
    for (uint32_t row = i / packs; row < rows; row += count) add(row, sums);
    for (int k = 0; k < kWidth; ++k) partial[i * kWidth + k] = sums[k];
  });
#endif
  Totals(stream, partial, count, channels, finish);
}

// Runs body(i, member) for each i below `count` and each member of a team, whose threads can add up
// what they have found.
#ifdef __CUDACC__
constexpr uint32_t kTeam = 32;  // a warp
template <typename Body>
__global__ void RunTeam(Body body) {
  body(blockIdx.x, threadIdx.x);
}
template <typename Body>
void ForEachTeam(Stream stream, uint32_t count, Body body) {
  if (count > 0) RunTeam<<<count, kTeam, 0, stream>>>(body);
}
__device__ inline float SumOfTeam(float value) {
  for (uint32_t far = kTeam / 2; far > 0; far /= 2) value += __shfl_xor_sync(~0u, value, far);
  return value;
}
__device__ inline float LargestOfTeam(float value) {
  for (uint32_t far = kTeam / 2; far > 0; far /= 2) {
    value = fmaxf(value, __shfl_xor_sync(~0u, value, far));
  }
  return value;
}
#else
constexpr uint32_t kTeam = 1;
template <typename Body>
void ForEachTeam(Stream stream, uint32_t count, Body body) {
  ForEach(stream, count, [body](uint32_t i) { body(i, 0u); });
}
inline float SumOfTeam(float value) { return value; }
inline float LargestOfTeam(float value) { return value; }
#endif

}  // namespace grapevine::backend::cuda
