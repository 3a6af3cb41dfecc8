#include <type_traits>

#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/direct_convolution.h"
#include "worker/builtin/backend/onednn/operations.h"
#include "worker/builtin/backend/onednn/packed_gradient.h"
#include "worker/builtin/backend/onednn/primitive_operation.h"
#include "worker/builtin/backend/onednn/winograd.h"

namespace grapevine::backend::onednn {
namespace {

using dnnl::memory;

// The layout of weights in direct_convolution.h.
memory::desc DirectDesc(const memory::dims& weight) {
  const memory::dim outputs = PaddedOutputs(static_cast<int>(weight[0]));
  const memory::dim column = weight[1] * outputs;
  return {weight, memory::data_type::f32, {1, outputs, weight[3] * column, column}};
}

void ReserveScratch(size_t size, Device& device) {
  if (size > device.scratchpad.size()) device.scratchpad = Buffer<float>(size);
}

PrimitiveOperation<float>::Loops LoopsOf(const std::shared_ptr<const Winograd>& winograd,
                                         Device& device) {
  ReserveScratch(winograd->scratch(), device);
  return {.forward = [=, &device](
                         const float* x, const float* weight, const float*,
                         float* y) { winograd->Convolve(x, weight, device.scratchpad.get(), y); },
          .weight_gradient =
              [=, &device](const float* x, const float* dy, float* dweight, float*) {
                winograd->WeightGradient(x, dy, device.scratchpad.get(), dweight);
              },
          .input_gradient =
              [=, &device](const float* dy, const float* weight, float* dx) {
                winograd->InputGradient(dy, weight, device.scratchpad.get(), dx);
              }};
}

// The loops that replace oneDNN's primitives.
PrimitiveOperation<float>::Loops LoopsOf(const Geometry& geometry,
                                         const ConvolutionOptions& options, Device& device) {
  if (device.convolutions == Convolutions::kOnednn) return {};
  if (!options.bias && !options.relu && SuitsWinograd(geometry, device.threads)) {
    return LoopsOf(device.convolutions == Convolutions::kAvx512
                       ? MakeWinogradAvx512(geometry, device.threads)
                       : MakeWinogradAvx2(geometry, device.threads),
                   device);
  }
  const DirectProducts direct = ChooseDirect(geometry, device.threads);
  if (direct.forward || direct.weight_gradient || direct.input_gradient) {
    ReserveScratch(DirectScratch(geometry), device);
  }
  PrimitiveOperation<float>::Loops loops;
  if (direct.forward) {
    loops.forward = [=, relu = options.relu, &device](const float* x, const float* weight,
                                                      const float* bias, float* y) {
      Convolve(geometry, x, weight, bias, relu, device.scratchpad.get(), y);
    };
  }
  if (direct.weight_gradient) {
    loops.weight_gradient = [=, &device](const float* x, const float* dy, float* dweight,
                                         float* dbias) {
      ConvolutionWeightGradient(geometry, x, dy, device.scratchpad.get(), dweight, dbias);
    };
  }
  if (direct.input_gradient) {
    loops.input_gradient = [=, &device](const float* dy, const float* weight, float* dx) {
      ConvolutionInputGradient(geometry, dy, weight, device.scratchpad.get(), dx);
    };
  }
  return loops;
}

// Lets PackedGradient compute the gradient of the weights. Returns the layout of that gradient.
memory::desc UsePackedGradient(const Geometry& g, Device& device,
                               PrimitiveOperation<float>::Loops& loops) {
  const PackedGradient packed(g, device.threads);
  ReserveScratch(packed.scratch(), device);
  loops.weight_gradient = [packed, &device](const float* x, const float* dy, float* dweight,
                                            float*) {
    packed.Compute(x, dy, device.scratchpad.get(), dweight);
  };
  const memory::dim run = packed.run();
  return {
      {g.y.c, g.x.c, g.kernel, g.kernel}, memory::data_type::f32, {g.kernel * run, 1, run, g.x.c}};
}

}  // namespace

template <typename T>
std::unique_ptr<Operation> MakeConvolution(NhwcTensor<T>& x, const Shape& y,
                                           const ConvolutionOptions& options, Device& device) {
  const memory::dims weight_dims{y.c, x.shape().c, options.kernel, options.kernel};
  const memory::dims strides{options.stride, options.stride};
  const memory::dims padding{options.padding, options.padding};
  const memory::desc x_desc = NhwcDesc<T>(x.shape());
  const memory::desc y_desc = NhwcDesc<T>(y);
  const memory::desc bias_desc = options.bias ? PlainDesc<float>({y.c}) : memory::desc();
  const memory::desc direct_desc = DirectDesc(weight_dims);
  const Geometry geometry{x.shape(), y, options.kernel, options.stride, options.padding};
  typename PrimitiveOperation<T>::Loops loops;
  memory::desc gradient_desc = DirectDesc(weight_dims);
  if constexpr (std::is_same_v<T, float>) {
    loops = LoopsOf(geometry, options, device);
    if (!loops.weight_gradient && device.convolutions == Convolutions::kAvx2 && !options.bias &&
        PackedGradient::Suits(geometry)) {
      gradient_desc = UsePackedGradient(geometry, device, loops);
    }
  }
  constexpr auto kAlgorithm = dnnl::algorithm::convolution_direct;
  auto operation = std::make_unique<PrimitiveOperation<T>>(
      x, y, typename PrimitiveOperation<T>::Layout{x_desc, y_desc, options.relu}, device);

  const dnnl::convolution_forward::primitive_desc forward(
      device.engine, dnnl::prop_kind::forward_training, kAlgorithm, x_desc, AnyDesc<T>(weight_dims),
      bias_desc, y_desc, strides, padding, padding, UserScratchpad(options.relu));
  const dnnl::convolution_backward_weights::primitive_desc backward_weights(
      device.engine, kAlgorithm, x_desc, AnyDesc<float>(weight_dims), bias_desc, y_desc, strides,
      padding, padding, forward, UserScratchpad());
  operation->AddWeights(
      weight_dims, options.bias ? y.c : 0, loops.forward ? direct_desc : forward.weights_desc(),
      loops.weight_gradient ? gradient_desc : backward_weights.diff_weights_desc());
  operation->AddLoops(loops);
  if (!loops.forward) operation->AddForward(dnnl::convolution_forward(forward), forward);
  if (!loops.weight_gradient) {
    operation->AddBackwardWeights(dnnl::convolution_backward_weights(backward_weights),
                                  backward_weights);
  }
  if (!x.has_gradient()) return operation;
  if (loops.input_gradient) {
    operation->AddBackwardLayout(direct_desc);
    return operation;
  }
  const dnnl::convolution_backward_data::primitive_desc backward(
      device.engine, kAlgorithm, x_desc, AnyDesc<T>(weight_dims), y_desc, strides, padding, padding,
      forward, UserScratchpad());
  operation->AddBackward(dnnl::convolution_backward_data(backward), backward);
  return operation;
}

template std::unique_ptr<Operation> MakeConvolution(NhwcTensor<float>&, const Shape&,
                                                    const ConvolutionOptions&, Device&);
template std::unique_ptr<Operation> MakeConvolution(NhwcTensor<BFloat16>&, const Shape&,
                                                    const ConvolutionOptions&, Device&);

}  // namespace grapevine::backend::onednn
