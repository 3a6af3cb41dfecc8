#include <array>
#include <utility>

#include "base/check.h"
#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {
namespace {

// Our own kernels, as on the CPU: with the sum and max(0, ·) fused in both directions, Forward
// reads x twice, for the moments and for the result, and Backward x and the gradient twice.
//
// Thread-compatible.
template <typename T>
class BatchNorm final : public Operation {
 public:
  BatchNorm(NhwcTensor<T>& x, NhwcTensor<T>* residual, const BatchNormOptions& options,
            Shared<T>& shared)
      : shared_(shared),
        x_(x),
        consumer_(x.AddConsumer()),
        residual_(residual),
        residual_consumer_(residual ? residual->AddConsumer() : 0),
        y_(x.shape(), true, shared),
        options_(options),
        memory_(kPerChannel * x.shape().c, shared.device) {
    shared.Scratch(SumScratch(x.shape().c));
    float* next = memory_.get();
    for (float** numbers : {&channels_.mean, &channels_.variance, &channels_.population_variance,
                            &channels_.factor, &channels_.scale_gradient, &channels_.shift_gradient,
                            &channels_.slope, &channels_.offset, &parameters_}) {
      *numbers = std::exchange(next, next + x.shape().c);
    }
  }

  Tensor& output() override { return y_; }

  void Load(std::span<const std::span<const float>> parameters) override {
    GRAPEVINE_CHECK(parameters.size() == 4);
    float* copy = parameters_;
    const auto on_gpu = [&](std::span<const float> values) -> const float* {
      if (shared_.device.Holds(values.data())) return values.data();
      shared_.device.Copy(values.data(), copy, values.size_bytes());
      return std::exchange(copy, copy + values.size());
    };
    channels_.scale = on_gpu(parameters[0]);
    channels_.shift = on_gpu(parameters[1]);
    channels_.running_mean = on_gpu(parameters[2]);
    channels_.running_variance = on_gpu(parameters[3]);
  }

  void ReadGradients(std::span<const std::span<float>> gradients) const override {
    GRAPEVINE_CHECK(gradients.size() == 2);
    shared_.CopyOut(channels_.scale_gradient, gradients[0]);
    shared_.CopyOut(channels_.shift_gradient, gradients[1]);
  }

  void ReadStatistics(std::span<float> mean, std::span<float> variance) const override {
    shared_.CopyOut(channels_.mean, mean);
    shared_.CopyOut(channels_.population_variance, variance);
  }

  void Forward(Mode mode) override {
    const Stream stream = shared_.device.stream();
    const bool training = mode == Mode::kTraining;
    if (training) {
      MeasureBatch(stream, x_.values(), x_.shape(), options_.epsilon, Scratch(), channels_);
    } else {
      UseRunningVariance(stream, x_.shape().c, options_.epsilon, channels_);
    }
    Normalise<T>(stream,
                 {.x = x_.values(),
                  .residual = residual_ ? residual_->values() : nullptr,
                  .y = y_.values(),
                  .relu = options_.relu},
                 x_.shape(), training ? channels_.mean : channels_.running_mean, channels_);
  }

  void Backward() override {
    const Stream stream = shared_.device.stream();
    std::array<Buffer<T>, 2> gradients = y_.TakeGradients();
    Buffer<T>& g = gradients[0];
    const bool by_y = options_.relu && residual_ != nullptr;
    const GradientOperands<T> operands{.g = g.get(),
                                       .second = gradients[1].get(),
                                       .y = by_y ? y_.values() : nullptr,
                                       .x = x_.values(),
                                       .masked = options_.relu && !by_y};
    DifferentiateNormalisation(stream, operands, x_.shape(), options_.epsilon, Scratch(),
                               channels_);
    if (x_.has_gradient()) {
      Buffer<T> dx;  // in place, unless the gradient is the residual's too
      if (residual_ != nullptr) {
        dx = gradients[1].empty() ? shared_.pool.Take(x_.shape().size()) : std::move(gradients[1]);
      }
      NormalisationInputGradient(stream, operands, x_.shape(), channels_,
                                 dx.empty() ? g.get() : dx.get());
      x_.GiveGradient(consumer_, std::move(dx.empty() ? g : dx));
    }
    if (residual_ != nullptr && residual_->has_gradient()) {
      residual_->GiveGradient(residual_consumer_, std::move(g));
    }
    for (Buffer<T>& gradient : gradients) shared_.pool.Give(std::move(gradient));
  }

 private:
  float* Scratch() { return shared_.Scratch(SumScratch(x_.shape().c)); }

  Shared<T>& shared_;
  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T>* const residual_;
  const int residual_consumer_;
  NhwcTensor<T> y_;
  const BatchNormOptions options_;
  static constexpr size_t kPerChannel = 12;  // eight that are computed, four that may be copied
  const Buffer<float> memory_;
  Channels channels_{};  // in memory_, except parameters that are on the GPU already
  float* parameters_ = nullptr;
};

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<T>& x, NhwcTensor<T>* residual,
                                         const BatchNormOptions& options, Shared<T>& shared) {
  return std::make_unique<BatchNorm<T>>(x, residual, options, shared);
}

template std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<float>&, NhwcTensor<float>*,
                                                  const BatchNormOptions&, Shared<float>&);
template std::unique_ptr<Operation> MakeBatchNorm(NhwcTensor<BFloat16>&, NhwcTensor<BFloat16>*,
                                                  const BatchNormOptions&, Shared<BFloat16>&);

}  // namespace grapevine::backend::cuda
