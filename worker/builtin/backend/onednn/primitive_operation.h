#pragma once

#include <functional>
#include <oneapi/dnnl/dnnl.hpp>
#include <optional>
#include <span>
#include <unordered_map>
#include <utility>

#include "worker/builtin/backend/onednn/primitive.h"

// Only for sources of this folder.
namespace grapevine::backend::onednn {

// An operation that consists of primitives: one for the output, one for the gradients of the
// weights if there are any, and one for the gradient of the input if it has one. The caller adds
// them after the weights, or adds our own loops in their place.
//
// Thread-compatible.
template <typename T>
class PrimitiveOperation final : public Operation {
 public:
  struct Layout {
    dnnl::memory::desc x, y;
    bool relu = false;  // fused into the forward primitive
  };
  using Arguments = std::unordered_map<int, dnnl::memory>;
  // A function is empty if a primitive does its work. Arguments that an operation lacks are null.
  struct Loops {
    std::function<void(const T* x, const float* weight, const float* bias, T* y)> forward;
    std::function<void(const T* x, const T* dy, float* dweight, float* dbias)> weight_gradient;
    std::function<void(const T* dy, const float* weight, T* dx)> input_gradient;
  };

  PrimitiveOperation(NhwcTensor<T>& x, const Shape& y, const Layout& layout, Device& device)
      : device_(device),
        x_(x),
        consumer_(x.AddConsumer()),
        y_(y, true, x.pool()),
        relu_(layout.relu),
        x_values_(layout.x, device.engine, x.values()),
        y_values_(layout.y, device.engine, y_.values()),
        x_gradient_(Elsewhere(layout.x, device)),
        y_gradient_(Elsewhere(layout.y, device)) {}

  // The same arguments as for Weights.
  void AddWeights(const dnnl::memory::dims& plain, int outputs, const dnnl::memory::desc& forward,
                  const dnnl::memory::desc& gradient) {
    weights_.emplace(plain, outputs, forward, gradient, device_);
  }

  // `more`: what the primitive takes besides input, output, weights and bias.
  void AddForward(const dnnl::primitive& primitive, const dnnl::primitive_desc_base& desc,
                  Arguments more = {}) {
    more[DNNL_ARG_SRC] = x_values_;
    more[DNNL_ARG_DST] = y_values_;
    if (weights_) more[DNNL_ARG_WEIGHTS] = weights_->forward;
    if (weights_ && weights_->bias) more[DNNL_ARG_BIAS] = weights_->bias;
    forward_ = Call(primitive, desc, device_, std::move(more));
  }

  void AddBackwardWeights(const dnnl::primitive& primitive, const dnnl::primitive_desc_base& desc) {
    Arguments arguments = {{DNNL_ARG_SRC, x_values_},
                           {DNNL_ARG_DIFF_DST, y_gradient_},
                           {DNNL_ARG_DIFF_WEIGHTS, weights_->gradient}};
    if (weights_->bias) arguments[DNNL_ARG_DIFF_BIAS] = weights_->bias_gradient;
    backward_weights_ = Call(primitive, desc, device_, std::move(arguments));
  }

  void AddBackward(const dnnl::primitive& primitive, const dnnl::primitive_desc_base& desc,
                   Arguments more = {}) {
    more[DNNL_ARG_DIFF_DST] = y_gradient_;
    more[DNNL_ARG_DIFF_SRC] = x_gradient_;
    if (weights_) {
      weights_->AddBackward(desc.weights_desc(0), device_);
      more[DNNL_ARG_WEIGHTS] = weights_->backward;
    }
    backward_ = Call(primitive, desc, device_, std::move(more));
  }

  void AddLoops(Loops loops) { loops_ = std::move(loops); }
  // Weights in this layout, for the loop that computes the gradient of the input.
  void AddBackwardLayout(const dnnl::memory::desc& weights) {
    weights_->AddBackward(weights, device_);
  }

  Tensor& output() override { return y_; }

  void Load(std::span<const std::span<const float>> parameters) noexcept override {
    if (weights_) weights_->Load(parameters);
  }

  void ReadGradients(std::span<const std::span<float>> gradients) const noexcept override {
    if (weights_) weights_->ReadGradients(gradients);
  }

  void Forward(Mode) noexcept override {
    if (!loops_.forward) return forward_.Run();
    loops_.forward(x_.values(), weights_ ? Floats(weights_->forward) : nullptr,
                   weights_ ? Floats(weights_->bias) : nullptr, y_.values());
  }

  void Backward() noexcept override {
    Buffer<T> dy = TakeGradientBeforeRelu(y_, relu_);
    y_gradient_.set_data_handle(dy.get());
    if (loops_.weight_gradient) {
      loops_.weight_gradient(x_.values(), dy.get(), Floats(weights_->gradient),
                             Floats(weights_->bias_gradient));
    } else if (backward_weights_) {
      backward_weights_->Run();
    }
    if (x_.has_gradient()) {
      Buffer<T> dx = x_.pool().Take(x_.shape().size());
      if (loops_.input_gradient) {
        loops_.input_gradient(dy.get(), weights_ ? Floats(weights_->backward) : nullptr, dx.get());
      } else {
        x_gradient_.set_data_handle(dx.get());
        backward_->Run();
      }
      x_.GiveGradient(consumer_, std::move(dx));
    }
    x_.pool().Give(std::move(dy));
  }

 private:
  static float* Floats(const dnnl::memory& memory) {
    return memory ? static_cast<float*>(memory.get_data_handle()) : nullptr;
  }

  Device& device_;
  NhwcTensor<T>& x_;
  const int consumer_;
  NhwcTensor<T> y_;
  const bool relu_;
  dnnl::memory x_values_, y_values_, x_gradient_, y_gradient_;
  mutable std::optional<Weights> weights_;
  Call forward_;
  std::optional<Call> backward_weights_, backward_;
  Loops loops_;
};

}  // namespace grapevine::backend::onednn
