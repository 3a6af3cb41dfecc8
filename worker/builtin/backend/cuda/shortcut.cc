#include <utility>

#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {
namespace {

// Thread-compatible.
template <typename T>
class Shortcut final : public Operation {
 public:
  Shortcut(NhwcTensor<T>& x, const Shape& y, const ShortcutOptions& options, Shared<T>& shared)
      : shared_(shared),
        x_(x),
        consumer_(x.AddConsumer()),
        y_(y, true, shared),
        stride_(options.stride) {}

  Tensor& output() override { return y_; }

  void Forward(Mode) override {
    Subsample(shared_.device.stream(), x_.values(), x_.shape(), stride_, y_.shape(), y_.values());
  }

  void Backward() override {
    Buffer<T> dy = TakeGradientBeforeRelu(y_, false, shared_);
    if (x_.has_gradient()) {
      Buffer<T> dx = shared_.pool.Take(x_.shape().size());
      SubsampleGradient(shared_.device.stream(), dy.get(), y_.shape(), stride_, x_.shape(),
                        dx.get());
      x_.GiveGradient(consumer_, std::move(dx));
    }
    shared_.pool.Give(std::move(dy));
  }

 private:
  Shared<T>& shared_;
  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T> y_;
  const int stride_;
};

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakeShortcut(NhwcTensor<T>& x, const Shape& y,
                                        const ShortcutOptions& options, Shared<T>& shared) {
  return std::make_unique<Shortcut<T>>(x, y, options, shared);
}

template std::unique_ptr<Operation> MakeShortcut(NhwcTensor<float>&, const Shape&,
                                                 const ShortcutOptions&, Shared<float>&);
template std::unique_ptr<Operation> MakeShortcut(NhwcTensor<BFloat16>&, const Shape&,
                                                 const ShortcutOptions&, Shared<BFloat16>&);

}  // namespace grapevine::backend::cuda
