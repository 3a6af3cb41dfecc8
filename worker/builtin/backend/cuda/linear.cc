#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/cuda/weighted_operation.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {

template <typename T>
std::unique_ptr<Operation> MakeLinear(NhwcTensor<T>& x, const Shape& y,
                                      const LinearOptions& options, Precision precision,
                                      Shared<T>& shared) {
  auto products = shared.device.MakeLinear(
      {.x = x.shape(), .y = y, .relu = options.relu, .precision = precision});
  return std::make_unique<WeightedOperation<T>>(
      x, y,
      typename WeightedOperation<T>::Options{.weight = {y.c, x.shape().c, x.shape().h, x.shape().w},
                                             .bias = true,
                                             .relu = options.relu},
      std::move(products), shared);
}

template std::unique_ptr<Operation> MakeLinear(NhwcTensor<float>&, const Shape&,
                                               const LinearOptions&, Precision, Shared<float>&);
template std::unique_ptr<Operation> MakeLinear(NhwcTensor<BFloat16>&, const Shape&,
                                               const LinearOptions&, Precision, Shared<BFloat16>&);

}  // namespace grapevine::backend::cuda
