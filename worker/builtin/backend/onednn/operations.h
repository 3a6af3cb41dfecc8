#pragma once

#include <memory>

#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/onednn/memory.h"

// The operations of the backend, one file each. OnednnBackend checks the shapes and catches what
// the Make functions throw: dnnl::error. A finished operation throws nothing; if it does, that is a
// bug, and a noexcept ends the process.
namespace grapevine::backend::onednn {

// Engine, stream and what the operations share (primitive.h). Thread-compatible.
struct Device;

template <typename T>
std::unique_ptr<Operation> MakeConvolution(NhwcTensor<T>& x, const Shape& y,
                                           const ConvolutionOptions& options, Device& device);
template <typename T>
std::unique_ptr<Operation> MakeLinear(NhwcTensor<T>& x, const Shape& y,
                                      const LinearOptions& options, Device& device);
template <typename T>
std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<T>& x, NhwcTensor<T>* residual,
                                         const BatchNormOptions& options, int threads);
template <typename T>
std::unique_ptr<Operation> MakePool(NhwcTensor<T>& x, const Shape& y, const PoolOptions& options,
                                    Device& device);
template <typename T>
std::unique_ptr<Operation> MakeShortcut(NhwcTensor<T>& x, const Shape& y,
                                        const ShortcutOptions& options);

}  // namespace grapevine::backend::onednn
