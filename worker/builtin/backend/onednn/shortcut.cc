#include <algorithm>
#include <utility>

#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/operations.h"

namespace grapevine::backend::onednn {
namespace {

// Thread-compatible.
template <typename T>
class Shortcut final : public Operation {
 public:
  Shortcut(NhwcTensor<T>& x, const Shape& y, const ShortcutOptions& options)
      : x_(x),
        consumer_(x.AddConsumer()),
        y_(y, true, x.pool()),
        stride_(options.stride),
        first_((y.c - x.shape().c) / 2) {}

  Tensor& output() override { return y_; }

  // The channels that are missing were zeroed with the tensor and never written.
  void Forward(Mode) noexcept override {
    ForEachPixel([&](size_t ix, size_t iy) {
      std::copy_n(x_.values() + ix, x_.shape().c, y_.values() + iy);
    });
  }

  void Backward() noexcept override {
    Buffer<T> dy = TakeGradientBeforeRelu(y_, false);
    if (x_.has_gradient()) {
      Buffer<T> dx = x_.pool().Take(x_.shape().size());
      std::fill_n(dx.get(), x_.shape().size(), T(0.0f));
      ForEachPixel(
          [&](size_t ix, size_t iy) { std::copy_n(dy.get() + iy, x_.shape().c, dx.get() + ix); });
      x_.GiveGradient(consumer_, std::move(dx));
    }
    x_.pool().Give(std::move(dy));
  }

 private:
  // Calls visit(element of x, element of y) for the first of the channels that both have.
  template <typename Visit>
  void ForEachPixel(Visit visit) const {
    const Shape& x = x_.shape();
    const Shape& y = y_.shape();
    for (int n = 0; n < y.n; ++n) {
      for (int h = 0; h < y.h; ++h) {
        for (int w = 0; w < y.w; ++w) {
          visit(((static_cast<size_t>(n) * x.h + h * stride_) * x.w + w * stride_) * x.c,
                ((static_cast<size_t>(n) * y.h + h) * y.w + w) * y.c + first_);
        }
      }
    }
  }

  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T> y_;
  const int stride_;
  const int first_;  // the channel of y that gets x's first one
};

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakeShortcut(NhwcTensor<T>& x, const Shape& y,
                                        const ShortcutOptions& options) {
  return std::make_unique<Shortcut<T>>(x, y, options);
}

template std::unique_ptr<Operation> MakeShortcut(NhwcTensor<float>&, const Shape&,
                                                 const ShortcutOptions&);
template std::unique_ptr<Operation> MakeShortcut(NhwcTensor<BFloat16>&, const Shape&,
                                                 const ShortcutOptions&);

}  // namespace grapevine::backend::onednn
