#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/cuda/weighted_operation.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {

template <typename T>
std::unique_ptr<Operation> MakeConvolution(NhwcTensor<T>& x, const Shape& y,
                                           const ConvolutionOptions& options, Precision precision,
                                           Shared<T>& shared) {
  auto products = shared.device.MakeConvolution({.x = x.shape(),
                                                 .y = y,
                                                 .kernel = options.kernel,
                                                 .stride = options.stride,
                                                 .padding = options.padding,
                                                 .relu = options.relu,
                                                 .input_gradient = x.has_gradient(),
                                                 .precision = precision});
  return std::make_unique<WeightedOperation<T>>(
      x, y,
      typename WeightedOperation<T>::Options{
          .weight = {y.c, x.shape().c, options.kernel, options.kernel},
          .bias = options.bias,
          .relu = options.relu},
      std::move(products), shared);
}

template std::unique_ptr<Operation> MakeConvolution(NhwcTensor<float>&, const Shape&,
                                                    const ConvolutionOptions&, Precision,
                                                    Shared<float>&);
template std::unique_ptr<Operation> MakeConvolution(NhwcTensor<BFloat16>&, const Shape&,
                                                    const ConvolutionOptions&, Precision,
                                                    Shared<BFloat16>&);

}  // namespace grapevine::backend::cuda
