#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "worker/builtin/backend/cuda/device.h"

// Kernels that are limited by memory bandwidth: loops over elements, one thread for each or for a
// few adjacent ones. nvcc compiles them for GPUs, and the tests compile them for the CPU.
//
// T is float or BFloat16, in n, h, w, c; per-channel numbers are float32. All pointers are to GPU
// memory, at the start of an allocation. Fewer than 2^32 elements.
namespace grapevine::backend::cuda {

// A copy of a tensor within the GPU's memory. Plain is float32, row-major n, c, h, w.
struct Move {
  enum class Kind : uint32_t { kPlainToNhwc, kNhwcToPlain, kPlainToPlain } kind;
  const void* from;
  void* to;
  Shape shape;
};
// Does about a hundred copies per launch, since most take less time than a launch. In no order.
template <typename T>
void Copy(Stream stream, std::span<const Move> moves);

// g := (y > 0) · (g + second), element by element; `second` and y may be null: no sum, no mask.
template <typename T>
void CombineGradients(Stream stream, T* g, const T* second, const T* y, size_t size);

// y := y + bias, then max(0, ·) if `relu`; no bias where it is null.
template <typename T>
void AddBias(Stream stream, const T* bias, const Shape& shape, bool relu, T* y);

// Floats that a sum over all samples and pixels needs beside its operands.
size_t SumScratch(int channels);

template <typename T>
void SumPerChannel(Stream stream, const T* x, const Shape& shape, float* scratch, float* sums);

// The per-channel numbers of a normalisation.
struct Channels {
  const float *scale, *shift, *running_mean, *running_variance;  // parameters
  float *mean, *variance;                                        // of the batch
  float* population_variance;                                    // unbiased, from the batch
  float* factor;                                                 // scale / √(variance + epsilon)
  float *scale_gradient, *shift_gradient;
  // dx = g · factor + (x − mean) · slope + offset
  float *slope, *offset;
};

// Mean and variance of the batch, and the factor.
template <typename T>
void MeasureBatch(Stream stream, const T* x, const Shape& shape, float epsilon, float* scratch,
                  const Channels& channels);

// The factor from the running variance; a negative one counts as zero.
void UseRunningVariance(Stream stream, int count, float epsilon, const Channels& channels);

// y := (x − mean) · factor + shift (+ residual, unless null), then max(0, ·) if `relu`.
template <typename T>
struct NormaliseOperands {
  const T* x = nullptr;
  const T* residual = nullptr;
  T* y = nullptr;
  bool relu = false;
};
template <typename T>
void Normalise(Stream stream, const NormaliseOperands<T>& operands, const Shape& shape,
               const float* mean, const Channels& channels);

// The gradient of a normalisation's output.
template <typename T>
struct GradientOperands {
  T* g = nullptr;
  const T* second = nullptr;  // may be null
  const T* y = nullptr;       // may be null
  const T* x = nullptr;
  // Zero where (x − mean) · factor + shift is not positive: the mask of max(0, ·) if nothing else
  // was added. That saves reading y and writing g.
  bool masked = false;
};
// CombineGradients in place, then the gradients of scale and shift, and slope and offset.
template <typename T>
void DifferentiateNormalisation(Stream stream, const GradientOperands<T>& operands,
                                const Shape& shape, float epsilon, float* scratch,
                                const Channels& channels);

// dx := g · factor + (x − mean) · slope + offset; dx may be g. To be called after
// DifferentiateNormalisation, which has added `second` to g.
template <typename T>
void NormalisationInputGradient(Stream stream, const GradientOperands<T>& operands,
                                const Shape& shape, const Channels& channels, T* dx);

struct Windows {
  Shape x, y;
  int rows = 0, columns = 0;  // of a window
  int stride = 1;
  int padding = 0;
  bool max = true;  // else the mean
};
template <typename T>
void Pool(Stream stream, const Windows& windows, const T* x, T* y);
// A maximum's gradient goes to the first element in plain order that has it.
template <typename T>
void PoolGradient(Stream stream, const Windows& windows, const T* x, const T* y, const T* dy,
                  T* dx);

// Every stride-th row and column of x, its channels in the middle of y's, zeros beside them.
template <typename T>
void Subsample(Stream stream, const T* x, const Shape& x_shape, int stride, const Shape& y_shape,
               T* y);
template <typename T>
void SubsampleGradient(Stream stream, const T* dy, const Shape& y_shape, int stride,
                       const Shape& x_shape, T* dx);

}  // namespace grapevine::backend::cuda
