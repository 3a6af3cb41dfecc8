#pragma once

#include <cstddef>

#include "worker/builtin/backend/onednn/direct_convolution.h"

namespace grapevine::backend::onednn {

// The gradient of a large convolution's weights as one product of matrices, dyᵀ · patches. A patch
// is the part of x that one pixel of y sees. Both operands are packed block by block, so that the
// innermost loop reads consecutive memory from the cache (Goto and van de Geijn 2008). oneDNN's
// primitives for AVX2 read them in place, at two thirds of the speed.
//
// Tensors are n, h, w, c. The gradient is output, height, width, input; each row of the kernel is
// padded to run() places.
//
// Immutable.
class PackedGradient {
 public:
  // Whether it can compute this gradient and is worth using.
  static bool Suits(const Geometry& geometry);

  // REQUIRES: a processor with AVX2; the outputs are a multiple of 4.
  PackedGradient(const Geometry& geometry, int threads);

  int run() const { return run_; }
  size_t scratch() const { return parts_ * PartScratch(); }  // floats that each call needs

  void Compute(const float* x, const float* dy, float* scratch, float* dweight) const;

 private:
  size_t Weights() const { return static_cast<size_t>(g_.y.c) * columns_; }
  size_t PartScratch() const;
  void ComputePart(int part, const float* x, const float* dy, float* scratch, float* dweight) const;

  const Geometry g_;
  const int run_;
  const int columns_;  // of a patch
  const int pixels_;   // of y
  // Threads share the pixels, each with sums of its own. Otherwise they share the columns.
  const bool by_pixels_;
  const int parts_;
};

}  // namespace grapevine::backend::onednn
