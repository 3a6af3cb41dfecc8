#include "worker/builtin/backend/cuda/cuda_backend.h"

#include <utility>

#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/output_shapes.h"

namespace grapevine::backend::cuda {
namespace {

// Thread-compatible.
template <typename T>
class CudaBackend final : public Backend {
 public:
  CudaBackend(std::unique_ptr<Device> device, Precision precision)
      : device_(std::move(device)), precision_(precision), shared_(*device_) {}

  absl::StatusOr<std::unique_ptr<Tensor>> MakeTensor(const Shape& shape) override {
    return Made<Tensor>([&] {
      shared_.Scratch(shape.size());  // for Write
      return std::make_unique<NhwcTensor<T>>(shape, false, shared_);
    });
  }

  MadeOperation MakeConvolution(Tensor& x, const ConvolutionOptions& options) override {
    return Make(OutputShape(x.shape(), options), [&](const Shape& y) {
      return cuda::MakeConvolution(Nhwc(x), y, options, precision_, shared_);
    });
  }

  MadeOperation MakeLinear(Tensor& x, const LinearOptions& options) override {
    return Make(OutputShape(x.shape(), options), [&](const Shape& y) {
      return cuda::MakeLinear(Nhwc(x), y, options, precision_, shared_);
    });
  }

  MadeOperation MakeBatchNorm(Tensor& x, Tensor* residual,
                              const BatchNormOptions& options) override {
    absl::Status fits = CheckResidual(x.shape(), residual);
    if (!fits.ok()) return fits;
    return Made<Operation>([&] {
      return cuda::MakeBatchNorm(Nhwc(x), residual ? &Nhwc(*residual) : nullptr, options, shared_);
    });
  }

  MadeOperation MakePool(Tensor& x, const PoolOptions& options) override {
    return Make(OutputShape(x.shape(), options),
                [&](const Shape& y) { return cuda::MakePool(Nhwc(x), y, options, shared_); });
  }

  MadeOperation MakeShortcut(Tensor& x, const ShortcutOptions& options) override {
    return Make(OutputShape(x.shape(), options),
                [&](const Shape& y) { return cuda::MakeShortcut(Nhwc(x), y, options, shared_); });
  }

  Shared<T>& shared() { return shared_; }

 private:
  static NhwcTensor<T>& Nhwc(Tensor& tensor) { return static_cast<NhwcTensor<T>&>(tensor); }

  template <typename MakeWithShape>
  static MadeOperation Make(const absl::StatusOr<Shape>& y, MakeWithShape make) {
    if (!y.ok()) return y.status();
    return Made<Operation>([&] { return make(*y); });
  }

  const std::unique_ptr<Device> device_;
  const Precision precision_;
  Shared<T> shared_;
};

}  // namespace

template <typename T>
Shared<T>& SharedOf(Backend& backend) {
  return static_cast<CudaBackend<T>&>(backend).shared();
}
template Shared<float>& SharedOf(Backend&);
template Shared<BFloat16>& SharedOf(Backend&);

std::unique_ptr<Backend> MakeBackend(std::unique_ptr<Device> device, Precision precision) {
  if (precision == Precision::kBFloat16) {
    return std::make_unique<CudaBackend<BFloat16>>(std::move(device), precision);
  }
  return std::make_unique<CudaBackend<float>>(std::move(device), precision);
}

}  // namespace grapevine::backend::cuda
