#pragma once

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/builtin/backend/backend.h"

// The output shape of each operation, the same for all backends; InvalidArgument if the input does
// not fit.
namespace grapevine::backend {

absl::StatusOr<Shape> OutputShape(const Shape& x, const ConvolutionOptions& options);
absl::StatusOr<Shape> OutputShape(const Shape& x, const LinearOptions& options);
absl::StatusOr<Shape> OutputShape(const Shape& x, const PoolOptions& options);
absl::StatusOr<Shape> OutputShape(const Shape& x, const ShortcutOptions& options);
absl::Status CheckResidual(const Shape& x, const Tensor* residual);

}  // namespace grapevine::backend
