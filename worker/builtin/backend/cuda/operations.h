#pragma once

#include <memory>

#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/cuda/memory.h"

// The operations of the backend, one file each. CudaBackend checks the shapes and catches what the
// Make functions throw: OutOfMemory and LibraryError.
namespace grapevine::backend::cuda {

// Returns the result of make(), or what it throws as a status.
template <typename Result, typename MakeIt>
absl::StatusOr<std::unique_ptr<Result>> Made(MakeIt make) {
  struct Making {
    Making() { ++making; }
    ~Making() { --making; }
  };
  try {
    const Making now;
    return make();
  } catch (const OutOfMemory& error) {
    return absl::ResourceExhaustedError(error.what());
  } catch (const LibraryError& error) {
    return absl::InternalError(error.what());
  }
}

// REQUIRES: `backend` comes from MakeBackend, with a precision whose elements are T.
template <typename T>
Shared<T>& SharedOf(Backend& backend);

template <typename T>
std::unique_ptr<Operation> MakeConvolution(NhwcTensor<T>& x, const Shape& y,
                                           const ConvolutionOptions& options, Precision precision,
                                           Shared<T>& shared);
template <typename T>
std::unique_ptr<Operation> MakeLinear(NhwcTensor<T>& x, const Shape& y,
                                      const LinearOptions& options, Precision precision,
                                      Shared<T>& shared);
template <typename T>
std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<T>& x, NhwcTensor<T>* residual,
                                         const BatchNormOptions& options, Shared<T>& shared);
template <typename T>
std::unique_ptr<Operation> MakePool(NhwcTensor<T>& x, const Shape& y, const PoolOptions& options,
                                    Shared<T>& shared);
template <typename T>
std::unique_ptr<Operation> MakeShortcut(NhwcTensor<T>& x, const Shape& y,
                                        const ShortcutOptions& options, Shared<T>& shared);

}  // namespace grapevine::backend::cuda
