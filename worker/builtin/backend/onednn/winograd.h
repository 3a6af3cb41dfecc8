#pragma once

#include <cstddef>
#include <memory>

#include "worker/builtin/backend/onednn/direct_convolution.h"

namespace grapevine::backend::onednn {

// A convolution of 3 × 3 pixels, stride 1 and padding 1 with 16 multiplications for each 2 × 2
// pixels of the output instead of 36: F(2 × 2, 3 × 3) of Lavin and Gray, "Fast Algorithms for
// Convolutional Neural Networks" (2016). Sums have float32 precision, like all others. With
// AVX-512, ResNet-20 trains 1.1 to 1.2 times as fast as with oneDNN's convolutions.
//
// Tensors and weights are as in direct_convolution.h. Only one call at a time may use a scratch.
// Immutable.
class Winograd {
 public:
  virtual ~Winograd() = default;

  virtual size_t scratch() const = 0;  // floats that each call needs beside its operands

  virtual void Convolve(const float* x, const float* weight, float* scratch, float* y) const = 0;
  virtual void WeightGradient(const float* x, const float* dy, float* scratch,
                              float* dweight) const = 0;
  virtual void InputGradient(const float* dy, const float* weight, float* scratch,
                             float* dx) const = 0;
};

// Whether a Winograd object can compute this convolution and is worth using.
bool SuitsWinograd(const Geometry& geometry, int threads);

// For processors with these instructions. REQUIRES: an even height and width; inputs and outputs
// are multiples of 16.
std::unique_ptr<const Winograd> MakeWinogradAvx2(const Geometry& geometry, int threads);
std::unique_ptr<const Winograd> MakeWinogradAvx512(const Geometry& geometry, int threads);

// A tile of 2 × 2 output pixels needs 4 × 4 input pixels. Both, and the weights, are transformed
// into 4 × 4 numbers per channel, the frequencies. Within each frequency the channels are
// multiplied like the matrices of a 1 × 1 convolution.
constexpr int kFrequencies = 16;
int TilesOf(const Shape& shape);

}  // namespace grapevine::backend::onednn
