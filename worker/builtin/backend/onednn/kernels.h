#pragma once

#include <cstddef>
#include <vector>

#include "worker/builtin/backend/backend.h"

// Loops that are limited by memory bandwidth, written once and compiled for the baseline and for
// AVX2; the processor decides which version runs.
//
// Per-channel numbers come as a tile: the numbers of all channels repeated over and over, so that
// the inner loops have a few hundred consecutive elements for any number of channels. `size` is a
// multiple of the number of channels.
//
// T is float or BFloat16; all is computed in float.
namespace grapevine::backend::onednn {

template <typename T>
void PlainToNhwc(const float* plain, const Shape& shape, T* nhwc);
template <typename T>
void NhwcToPlain(const T* nhwc, const Shape& shape, float* plain);

// y := the largest of each 2 × 2 pixels of x, and the gradient of that, which goes to the first in
// plain order if several are equal. REQUIRES: even height and width; fewer than 8 channels, or a
// multiple of 8. All may be read and written past the end, as far as Buffer allows.
template <typename T>
void PoolByTwo(const T* x, const Shape& shape, T* y);
template <typename T>
void PoolByTwoGradient(const T* x, const T* y, const T* dy, const Shape& shape, T* dx);

// g := (y > 0) · (g + second), element by element; `second` and y may be null: no sum, no mask.
template <typename T>
void CombineGradients(T* g, const T* second, const T* y, size_t size);

// Elements in a tile for this many channels: at least 256, and a multiple of `channels`.
size_t TileSize(int channels);

// sum += x − centre and squares += (x − centre)², by position in the tile.
template <typename T>
void Moments(const T* x, size_t size, const std::vector<float>& centre, std::vector<float>& sum,
             std::vector<float>& squares);

// z = (x − mean) · factor + shift, each a tile. Not x · factor + (shift − mean · factor): if the
// mean is large, its two terms cancel and precision is lost.
struct Affine {
  std::vector<float> mean, factor, shift;
};

// y := z (+ residual, unless null), then max(0, ·) if `relu`.
template <typename T>
void Normalise(const T* x, const T* residual, size_t size, const Affine& affine, bool relu, T* y);

struct GradientSums {
  std::vector<float> g;            // += g
  std::vector<float> g_centred_x;  // += g · (x − mean)
};

// Adds to the sums. If `relu`, g counts as zero where z is not above zero.
template <typename T>
void SumGradients(const T* g, const T* x, size_t size, const Affine& affine, bool relu,
                  GradientSums& sums);

// CombineGradients and SumGradients in one pass.
template <typename T>
struct CombineOperands {
  T* g = nullptr;
  const T* second = nullptr;  // may be null
  const T* y = nullptr;       // may be null
  const T* x = nullptr;
  size_t size = 0;
};
template <typename T>
void CombineAndSumGradients(const CombineOperands<T>& operands, const Affine& affine,
                            GradientSums& sums);

// dx := g · factor + (x − mean) · slope + offset, with g as in SumGradients.
struct Line {
  std::vector<float> slope, offset;
};
template <typename T>
struct InputOperands {
  const T* g = nullptr;
  const T* x = nullptr;
  T* dx = nullptr;  // may be g
  size_t size = 0;
};
template <typename T>
void InputGradient(const InputOperands<T>& operands, const Affine& affine, bool relu,
                   const Line& line);

}  // namespace grapevine::backend::onednn
