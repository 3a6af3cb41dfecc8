#include "worker/builtin/backend/onednn/onednn_backend.h"

#include <functional>

#include "base/cpu.h"
#include "fmt/core.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/operations.h"
#include "worker/builtin/backend/onednn/primitive.h"
#include "worker/builtin/backend/onednn/threads.h"
#include "worker/builtin/backend/output_shapes.h"

namespace grapevine::backend::onednn {
namespace {

// Sets the number of threads before each use, since a model may be made on one thread and run on
// another. Thread-compatible.
class WithThreads final : public Operation {
 public:
  WithThreads(std::unique_ptr<Operation> operation, int threads)
      : operation_(std::move(operation)), threads_(threads) {}

  Tensor& output() override { return operation_->output(); }
  void Forward(Mode mode) override {
    SetThreads(threads_);
    operation_->Forward(mode);
  }
  void Backward() override {
    SetThreads(threads_);
    operation_->Backward();
  }
  void Load(std::span<const std::span<const float>> parameters) override {
    SetThreads(threads_);
    operation_->Load(parameters);
  }
  void ReadGradients(std::span<const std::span<float>> gradients) const override {
    SetThreads(threads_);
    operation_->ReadGradients(gradients);
  }
  void ReadStatistics(std::span<float> mean, std::span<float> variance) const override {
    operation_->ReadStatistics(mean, variance);
  }

 private:
  const std::unique_ptr<Operation> operation_;
  const int threads_;
};

// Thread-compatible.
template <typename T>
class OnednnBackend final : public Backend {
 public:
  OnednnBackend(int threads, Convolutions convolutions) {
    device_.threads = threads;
    device_.convolutions = convolutions;
  }

  absl::StatusOr<std::unique_ptr<Tensor>> MakeTensor(const Shape& shape) override {
    return std::make_unique<NhwcTensor<T>>(shape, false, pool_);
  }

  MadeOperation MakeConvolution(Tensor& x, const ConvolutionOptions& options) override {
    return Make(OutputShape(x.shape(), options), [&](const Shape& y) {
      return onednn::MakeConvolution(Nhwc(x), y, options, device_);
    });
  }

  MadeOperation MakeLinear(Tensor& x, const LinearOptions& options) override {
    return Make(OutputShape(x.shape(), options),
                [&](const Shape& y) { return onednn::MakeLinear(Nhwc(x), y, options, device_); });
  }

  MadeOperation MakeBatchNorm(Tensor& x, Tensor* residual,
                              const BatchNormOptions& options) override {
    absl::Status fits = CheckResidual(x.shape(), residual);
    if (!fits.ok()) return fits;
    return Make(x.shape(), [&](const Shape&) {
      return onednn::MakeBatchNorm(Nhwc(x), residual ? &Nhwc(*residual) : nullptr, options,
                                   device_.threads);
    });
  }

  MadeOperation MakePool(Tensor& x, const PoolOptions& options) override {
    return Make(OutputShape(x.shape(), options),
                [&](const Shape& y) { return onednn::MakePool(Nhwc(x), y, options, device_); });
  }

  MadeOperation MakeShortcut(Tensor& x, const ShortcutOptions& options) override {
    return Make(OutputShape(x.shape(), options),
                [&](const Shape& y) { return onednn::MakeShortcut(Nhwc(x), y, options); });
  }

 private:
  static NhwcTensor<T>& Nhwc(Tensor& tensor) { return static_cast<NhwcTensor<T>&>(tensor); }

  using MakeWithShape = std::function<std::unique_ptr<Operation>(const Shape& y)>;

  MadeOperation Make(const absl::StatusOr<Shape>& y, const MakeWithShape& make) {
    if (!y.ok()) return y.status();
    SetThreads(device_.threads);
    try {
      return std::make_unique<WithThreads>(make(*y), device_.threads);
    } catch (const dnnl::error& error) {
      return absl::InternalError(
          fmt::format("oneDNN: {} ({})", error.what(), static_cast<int>(error.status)));
    }
  }

  Device device_;
  GradientPool<T> pool_{[](size_t size) { return Buffer<T>(size); }};
};

}  // namespace

std::unique_ptr<Backend> MakeBackend(int threads) {
  const bool may_share = threads == 1 || HasThreads();
  return MakeBackendWithConvolutions(threads, !may_share || !HasAvx2() ? Convolutions::kOnednn
                                              : HasAvx512()            ? Convolutions::kAvx512
                                                                       : Convolutions::kAvx2);
}

std::unique_ptr<Backend> MakeBackendWithConvolutions(int threads, Convolutions convolutions) {
  return std::make_unique<OnednnBackend<float>>(threads, convolutions);
}

bool HasBFloat16() {
#if defined(__x86_64__)
  const auto has = static_cast<unsigned>(dnnl::get_effective_cpu_isa());
  const auto wanted = static_cast<unsigned>(dnnl::cpu_isa::avx512_core_bf16);
  return (has & wanted) == wanted;
#else
  return false;  // oneDNN's bits mean other instruction sets here
#endif
}

std::unique_ptr<Backend> MakeBFloat16Backend(int threads) {
  return std::make_unique<OnednnBackend<BFloat16>>(threads, Convolutions::kOnednn);
}

}  // namespace grapevine::backend::onednn
