#pragma once

#include <memory>

#include "tests/reference_backend/memory.h"
#include "worker/builtin/backend/backend.h"

// The operations of the backend, one file each. Shapes are checked by ReferenceBackend.
namespace grapevine::backend::reference {

std::unique_ptr<Operation> MakeConvolution(PlainTensor& x, const Shape& y,
                                           const ConvolutionOptions& options);
std::unique_ptr<Operation> MakeLinear(PlainTensor& x, const Shape& y, const LinearOptions& options);
std::unique_ptr<Operation> MakeBatchNorm(PlainTensor& x, PlainTensor* residual,
                                         const BatchNormOptions& options);
std::unique_ptr<Operation> MakePool(PlainTensor& x, const Shape& y, const PoolOptions& options);
std::unique_ptr<Operation> MakeShortcut(PlainTensor& x, const Shape& y,
                                        const ShortcutOptions& options);

// The gradient of an output before max(0, ·), if `relu`: zero where the output is zero.
std::vector<float> GradientBeforeRelu(const PlainTensor& y, bool relu);

}  // namespace grapevine::backend::reference
