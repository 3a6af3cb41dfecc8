#pragma once

#include <cstddef>

#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/onednn/memory.h"

// Our own convolution loops, for one thread of a processor with AVX2. oneDNN is slower for few
// channels, even with AVX-512, and for the gradients of weights that fit into the cache: for those
// of ResNet-20 it reaches 62 to 69 GFLOP/s, and these loops 85 to 91, of 108.
//
// Tensors are n, h, w, c. Weights and their gradients are height, width, input, output, with the
// outputs padded to PaddedOutputs places. All but scratch may be read and written past the end, as
// far as Buffer allows.
//
// REQUIRES: up to 8 outputs, or a multiple of 16.
namespace grapevine::backend::onednn {

struct Geometry {
  Shape x, y;
  int kernel = 1;
  int stride = 1;
  int padding = 0;
};

// Which of the three products these loops compute faster than oneDNN.
struct DirectProducts {
  bool forward = false, input_gradient = false, weight_gradient = false;
};
DirectProducts ChooseDirect(const Geometry& geometry, int threads);

int PaddedOutputs(int outputs);

// Floats that Convolve and the gradients need beside their operands.
size_t DirectScratch(const Geometry& geometry);

// y := x * weight (+ bias, unless null), then max(0, ·) if `relu`.
void Convolve(const Geometry& geometry, const float* x, const float* weight, const float* bias,
              bool relu, float* scratch, float* y);

// Gradients of the weights, and of the bias unless that is null.
void ConvolutionWeightGradient(const Geometry& geometry, const float* x, const float* dy,
                               float* scratch, float* dweight, float* dbias);

// REQUIRES: kernel * inputs <= 32.
void ConvolutionInputGradient(const Geometry& geometry, const float* dy, const float* weight,
                              float* scratch, float* dx);

}  // namespace grapevine::backend::onednn
