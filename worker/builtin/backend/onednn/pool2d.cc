#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/kernels.h"
#include "worker/builtin/backend/onednn/lanes.h"
#include "worker/builtin/backend/onednn/operations.h"
#include "worker/builtin/backend/onednn/primitive_operation.h"

namespace grapevine::backend::onednn {
namespace {

using dnnl::memory;

// On one thread the loops of our own are several times faster, most of all for few channels.
bool IsByTwo(const Shape& x, const PoolOptions& options, int threads) {
  return threads == 1 && options.kind == PoolOptions::Kind::kMax && options.kernel == 2 &&
         options.stride == 2 && options.padding == 0 && x.h % 2 == 0 && x.w % 2 == 0 &&
         (x.c < kLanes || x.c % kLanes == 0);
}

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakePool(NhwcTensor<T>& x, const Shape& y, const PoolOptions& options,
                                    Device& device) {
  const bool max = options.kind == PoolOptions::Kind::kMax;
  const auto algorithm =
      max ? dnnl::algorithm::pooling_max : dnnl::algorithm::pooling_avg_exclude_padding;
  const bool whole = options.kernel == 0;
  const memory::dims kernel =
      whole ? memory::dims{x.shape().h, x.shape().w} : memory::dims{options.kernel, options.kernel};
  const memory::dims strides{options.stride, options.stride};
  const memory::dims padding{options.padding, options.padding};
  const memory::dims dilation{0, 0};
  const memory::desc x_desc = NhwcDesc<T>(x.shape());
  const memory::desc y_desc = NhwcDesc<T>(y);
  auto operation = std::make_unique<PrimitiveOperation<T>>(
      x, y, typename PrimitiveOperation<T>::Layout{x_desc, y_desc}, device);
  if (IsByTwo(x.shape(), options, device.threads)) {
    const Shape shape = x.shape();
    const T* const xs = x.values();
    const T* const ys = static_cast<NhwcTensor<T>&>(operation->output()).values();
    operation->AddLoops(
        {.forward = [shape](const T* from, const float*, const float*,
                            T* to) { PoolByTwo(from, shape, to); },
         .input_gradient = [=](const T* dy, const float*,
                               T* dx) { PoolByTwoGradient(xs, ys, dy, shape, dx); }});
    return operation;
  }

  const dnnl::pooling_forward::primitive_desc forward(
      device.engine, dnnl::prop_kind::forward_training, algorithm, x_desc, y_desc, strides, kernel,
      dilation, padding, padding, UserScratchpad());
  typename PrimitiveOperation<T>::Arguments workspace;  // where the maxima were
  if (max) workspace[DNNL_ARG_WORKSPACE] = memory(forward.workspace_desc(), device.engine);
  operation->AddForward(dnnl::pooling_forward(forward), forward, workspace);
  if (!x.has_gradient()) return operation;
  const dnnl::pooling_backward::primitive_desc backward(device.engine, algorithm, x_desc, y_desc,
                                                        strides, kernel, dilation, padding, padding,
                                                        forward, UserScratchpad());
  operation->AddBackward(dnnl::pooling_backward(backward), backward, workspace);
  return operation;
}

template std::unique_ptr<Operation> MakePool(NhwcTensor<float>&, const Shape&, const PoolOptions&,
                                             Device&);
template std::unique_ptr<Operation> MakePool(NhwcTensor<BFloat16>&, const Shape&,
                                             const PoolOptions&, Device&);

}  // namespace grapevine::backend::onednn
