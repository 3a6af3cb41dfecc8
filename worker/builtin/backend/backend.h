#pragma once

#include <memory>
#include <span>

#include "absl/status/statusor.h"
#include "worker/builtin/backend/shape.h"

namespace grapevine::backend {

// A value that flows from operation to operation and, in the backward pass, its gradient. The
// backend chooses memory and layout; "plain" means row-major n, c, h, w in host memory.
//
// Thread-compatible. The output of an operation belongs to the operation.
class Tensor {
 public:
  virtual ~Tensor() = default;
  virtual const Shape& shape() const = 0;
  virtual void Write(std::span<const float> plain) = 0;
  virtual void Read(std::span<float> plain) const = 0;
  // Starts a backward pass at this tensor, which no operation consumes.
  virtual void WriteGradient(std::span<const float> plain) = 0;
};

// kTraining: normalisations use the batch's own statistics, and everything that Backward needs is
// kept. kInference: normalisations use the loaded statistics.
enum class Mode { kTraining, kInference };

// One operation with its output, bound to its inputs when it is made; its batch size never changes.
// A step is Load on all operations, Forward in the order of making, then Backward in the reverse
// order.
//
// The gradient of a tensor lives from the Backward of its first consumer in that order to the
// Backward of its producer. A tensor may have at most two consumers; the producer adds their
// gradients up while it reads them, which costs no extra pass.
//
// Nothing here fails: shapes were checked when the operation was made.
//
// Thread-compatible, and no two operations of one backend object may run at once.
class Operation {
 public:
  virtual ~Operation() = default;
  virtual Tensor& output() = 0;
  virtual void Forward(Mode mode) = 0;
  // Computes gradients of inputs and parameters from the output's. Only after Forward(kTraining).
  virtual void Backward() = 0;

  // Takes the parameters in plain layout, in the order of the operation's options below. They, and
  // what is read below, are in host memory or in the backend's own. Parameters in the backend's
  // memory must not change until the next Load.
  virtual void Load(std::span<const std::span<const float>> /*parameters*/) {}
  // The parameters' gradients of the last Backward, in the same order; overwrites.
  virtual void ReadGradients(std::span<const std::span<float>> /*gradients*/) const {}
  // For normalisations: the population's mean and variance (the unbiased one), estimated from the
  // batch of the last Forward(kTraining).
  virtual void ReadStatistics(std::span<float> /*mean*/, std::span<float> /*variance*/) const {}
};

// Cross-correlation, zero-padded. Parameters: weight (output, input, kernel, kernel), then, if
// `bias`, bias (output).
struct ConvolutionOptions {
  int output_channels = 0;
  int kernel = 3;
  int stride = 1;
  int padding = 1;
  bool bias = false;
  bool relu = false;  // y = max(0, ...), fused
};

// y = W x + b over all channels, rows and columns of a sample, flattened in plain order.
// Parameters: weight (outputs, inputs), bias (outputs).
struct LinearOptions {
  int outputs = 0;
  bool relu = false;
};

// y = scale · (x − mean) / √(variance + epsilon) + shift per channel, then + residual if there is
// one, then max(0, ·) if `relu`. Parameters: scale (c), shift (c), mean (c), variance (c). Only
// inference uses the last two, and they have no gradient: ReadGradients takes the first two.
struct BatchNormOptions {
  float epsilon = 1e-5f;
  bool relu = false;
};

// Windows of kernel × kernel; one that does not fit is left out. Kernel 0 is one window over the
// whole image. With padding, windows begin that far outside the image, where no pixel is the
// largest; it must be less than the kernel and is only for kMax.
struct PoolOptions {
  enum class Kind { kMax, kAverage } kind = Kind::kMax;
  int kernel = 2;
  int stride = 2;
  int padding = 0;
};

// The parameter-free shortcut of He et al. (2015), section 3.3, option A: every stride-th row and
// column, and zeros for the channels that are missing, the same number before and after.
struct ShortcutOptions {
  int output_channels = 0;
  int stride = 2;
};

// Makes tensors and operations: only what a vendor's library does better than a loop. What all
// backends can share (wiring, losses, models) is in worker/builtin/nn. The reference backend
// computes everything with naive loops; the others are tested against it.
//
// An input may be a tensor without gradient (MakeTensor): no gradient is computed for it.
// InvalidArgument when shapes do not fit, ResourceExhausted when the backend's memory does not
// suffice, Internal when the vendor's library refuses.
//
// Thread-compatible. Must outlive everything that it made.
class Backend {
 public:
  virtual ~Backend() = default;

  virtual absl::StatusOr<std::unique_ptr<Tensor>> MakeTensor(const Shape& shape) = 0;

  using MadeOperation = absl::StatusOr<std::unique_ptr<Operation>>;
  virtual MadeOperation MakeConvolution(Tensor& x, const ConvolutionOptions& options) = 0;
  virtual MadeOperation MakeLinear(Tensor& x, const LinearOptions& options) = 0;
  // `residual` may be null; its shape is x's.
  virtual MadeOperation MakeBatchNorm(Tensor& x, Tensor* residual,
                                      const BatchNormOptions& options) = 0;
  virtual MadeOperation MakePool(Tensor& x, const PoolOptions& options) = 0;
  virtual MadeOperation MakeShortcut(Tensor& x, const ShortcutOptions& options) = 0;
};

}  // namespace grapevine::backend
