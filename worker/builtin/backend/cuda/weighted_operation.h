#pragma once

#include <algorithm>
#include <memory>
#include <span>
#include <utility>

#include "base/check.h"
#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/cuda/memory.h"

// Only for sources of this folder.
namespace grapevine::backend::cuda {

// A convolution or a linear layer, which differ only in their products. The weights are shaped
// (output, input, height, width). Thread-compatible.
template <typename T>
class WeightedOperation final : public Operation {
 public:
  struct Options {
    Shape weight;
    bool bias = false;
    bool relu = false;
  };

  WeightedOperation(NhwcTensor<T>& x, const Shape& y, const Options& options,
                    std::unique_ptr<Products> products, Shared<T>& shared)
      : shared_(shared),
        x_(x),
        consumer_(x.AddConsumer()),
        y_(y, true, shared),
        options_(options),
        products_(std::move(products)),
        weight_(options.weight.size(), shared.device),
        weight_gradient_(options.weight.size(), shared.device) {
    shared.Scratch(std::max(options.weight.size(), SumScratch(y.c)));
    if (!options.bias) return;
    bias_ = Buffer<T>(y.c, shared.device);
    bias_gradient_ = Buffer<float>(y.c, shared.device);
  }

  Tensor& output() override { return y_; }

  void Load(std::span<const std::span<const float>> parameters) override {
    GRAPEVINE_CHECK(parameters.size() == (options_.bias ? 2 : 1));
    shared_.CopyIn(parameters[0], options_.weight, weight_.get());
    if (options_.bias) shared_.CopyIn(parameters[1], {1, y_.shape().c}, bias_.get());
  }

  void ReadGradients(std::span<const std::span<float>> gradients) const override {
    GRAPEVINE_CHECK(gradients.size() == (options_.bias ? 2 : 1));
    shared_.CopyOut(weight_gradient_.get(), options_.weight, gradients[0]);
    if (options_.bias) shared_.CopyOut(bias_gradient_.get(), gradients[1]);
  }

  void Forward(Mode) override {
    products_->Forward(x_.values(), weight_.get(), bias_.get(), y_.values());
  }

  void Backward() override {
    Buffer<T> dy = TakeGradientBeforeRelu(y_, options_.relu, shared_);
    products_->WeightGradient(x_.values(), dy.get(), weight_gradient_.get());
    if (options_.bias) {
      SumPerChannel(shared_.device.stream(), dy.get(), y_.shape(),
                    shared_.Scratch(SumScratch(y_.shape().c)), bias_gradient_.get());
    }
    if (x_.has_gradient()) {
      Buffer<T> dx = shared_.pool.Take(x_.shape().size());
      products_->InputGradient(dy.get(), weight_.get(), dx.get());
      x_.GiveGradient(consumer_, std::move(dx));
    }
    shared_.pool.Give(std::move(dy));
  }

 private:
  Shared<T>& shared_;
  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T> y_;
  const Options options_;
  const std::unique_ptr<Products> products_;
  Buffer<T> weight_, weight_gradient_;
  Buffer<T> bias_;  // empty without one
  Buffer<float> bias_gradient_;
};

}  // namespace grapevine::backend::cuda
