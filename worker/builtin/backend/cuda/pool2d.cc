#include <utility>

#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {
namespace {

// Thread-compatible.
template <typename T>
class Pooling final : public Operation {
 public:
  Pooling(NhwcTensor<T>& x, const Windows& windows, Shared<T>& shared)
      : shared_(shared),
        x_(x),
        consumer_(x.AddConsumer()),
        y_(windows.y, true, shared),
        windows_(windows) {}

  Tensor& output() override { return y_; }

  void Forward(Mode) override { Pool(shared_.device.stream(), windows_, x_.values(), y_.values()); }

  void Backward() override {
    Buffer<T> dy = TakeGradientBeforeRelu(y_, false, shared_);
    if (x_.has_gradient()) {
      Buffer<T> dx = shared_.pool.Take(x_.shape().size());
      PoolGradient(shared_.device.stream(), windows_, x_.values(), y_.values(), dy.get(), dx.get());
      x_.GiveGradient(consumer_, std::move(dx));
    }
    shared_.pool.Give(std::move(dy));
  }

 private:
  Shared<T>& shared_;
  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T> y_;
  const Windows windows_;
};

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakePool(NhwcTensor<T>& x, const Shape& y, const PoolOptions& options,
                                    Shared<T>& shared) {
  const bool whole = options.kernel == 0;
  return std::make_unique<Pooling<T>>(x,
                                      Windows{.x = x.shape(),
                                              .y = y,
                                              .rows = whole ? x.shape().h : options.kernel,
                                              .columns = whole ? x.shape().w : options.kernel,
                                              .stride = options.stride,
                                              .padding = options.padding,
                                              .max = options.kind == PoolOptions::Kind::kMax},
                                      shared);
}

template std::unique_ptr<Operation> MakePool(NhwcTensor<float>&, const Shape&, const PoolOptions&,
                                             Shared<float>&);
template std::unique_ptr<Operation> MakePool(NhwcTensor<BFloat16>&, const Shape&,
                                             const PoolOptions&, Shared<BFloat16>&);

}  // namespace grapevine::backend::cuda
