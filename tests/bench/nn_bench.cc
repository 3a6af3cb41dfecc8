#include <benchmark/benchmark.h>

#include <algorithm>
#include <oneapi/dnnl/dnnl.hpp>
#include <random>
#include <span>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/check.h"
#include "worker/builtin/backend/onednn/onednn_backend.h"
#include "worker/builtin/nn/model.h"
#include "worker/builtin/optimizer/sgd.h"

// Samples per second of a whole training step (weights in, gradients out, SGD), one thread; and
// beside ResNet-20's, what its convolutions alone take oneDNN.
namespace grapevine {
namespace {

std::vector<float> RandomValues(size_t size) {
  std::mt19937 random(1);
  std::normal_distribution<float> normal;
  std::vector<float> values(size);
  for (float& value : values) value = normal(random);
  return values;
}

void Step(benchmark::State& state, const nn::ModelOptions& options) {
  const auto backend = backend::onednn::MakeBackend(1);
  auto made = nn::MakeModel(options, *backend);
  GRAPEVINE_CHECK(made.ok());
  nn::Model& model = **made;
  const store::ParameterLayout& layout = model.layout();
  std::vector<float> weights(layout.size), momentum(layout.trained_size);
  std::vector<float> gradient(layout.trained_size), statistics(layout.size - layout.trained_size);
  model.InitialValues(1, weights);
  const std::vector<float> images = RandomValues(static_cast<size_t>(options.batch_size) *
                                                 options.channels * options.height * options.width);
  std::vector<int32_t> labels(options.batch_size);
  for (size_t i = 0; i < labels.size(); ++i) labels[i] = static_cast<int32_t>(i) % options.classes;
  for (auto _ : state) {
    model.LoadWeights(weights);
    benchmark::DoNotOptimize(model.ForwardBackward({images, labels}, gradient, statistics));
    optimizer::SgdUpdate(std::span(weights).first(layout.trained_size), momentum, gradient,
                         {.learning_rate = 1e-4f, .momentum = 0.9f, .weight_decay = 1e-4f},
                         layout.decayed_size);
  }
  state.counters["samples/s"] = benchmark::Counter(
      static_cast<double>(state.iterations()) * options.batch_size, benchmark::Counter::kIsRate);
}

void Resnet20(benchmark::State& state) {
  Step(state, {.name = "resnet20",
               .channels = 3,
               .height = 32,
               .width = 32,
               .classes = 10,
               .batch_size = static_cast<int>(state.range(0))});
}
BENCHMARK(Resnet20)->Arg(32)->Arg(128)->Unit(benchmark::kMillisecond);

void Lenet5(benchmark::State& state) {
  Step(state, {.name = "lenet5",
               .channels = 1,
               .height = 28,
               .width = 28,
               .classes = 10,
               .batch_size = static_cast<int>(state.range(0))});
}
BENCHMARK(Lenet5)->Arg(32)->Arg(64)->Unit(benchmark::kMillisecond);

void Mlp(benchmark::State& state) {
  Step(state, {.name = "mlp",
               .channels = 1,
               .height = 8,
               .width = 8,
               .classes = 10,
               .batch_size = static_cast<int>(state.range(0))});
}
BENCHMARK(Mlp)->Arg(32)->Unit(benchmark::kMicrosecond);

// The convolutions of ResNet-20 alone, forward and backward, each kind as often as the network has
// it, as oneDNN does them in the layouts it likes best.
struct Kind {
  int from, to, extent, stride, count;
};
constexpr Kind kKinds[] = {{3, 16, 32, 1, 1},  {16, 16, 32, 1, 6}, {16, 32, 32, 2, 1},
                           {32, 32, 16, 1, 5}, {32, 64, 16, 2, 1}, {64, 64, 8, 1, 5}};

class OneDnnConvolution {
 public:
  OneDnnConvolution(const Kind& kind, int batch, const dnnl::engine& engine) {
    using dnnl::memory;
    const auto any = [](const memory::dims& dims) {
      return memory::desc(dims, memory::data_type::f32, memory::format_tag::any);
    };
    constexpr auto kDirect = dnnl::algorithm::convolution_direct;
    const int out = kind.extent / kind.stride;
    const memory::desc x = any({batch, kind.from, kind.extent, kind.extent});
    const memory::desc y = any({batch, kind.to, out, out});
    const memory::desc weights = any({kind.to, kind.from, 3, 3});
    const memory::dims strides{kind.stride, kind.stride}, padding{1, 1};
    const dnnl::convolution_forward::primitive_desc forward(
        engine, dnnl::prop_kind::forward_training, kDirect, x, weights, y, strides, padding,
        padding);
    const dnnl::convolution_backward_weights::primitive_desc backward_weights(
        engine, kDirect, x, weights, y, strides, padding, padding, forward);
    const auto random = [&](const memory::desc& desc) {
      memory made(desc, engine);
      const std::vector<float> values = RandomValues(desc.get_size() / sizeof(float));
      std::ranges::copy(values, static_cast<float*>(made.get_data_handle()));
      return made;
    };
    calls_.push_back({dnnl::convolution_forward(forward),
                      {{DNNL_ARG_SRC, random(forward.src_desc())},
                       {DNNL_ARG_WEIGHTS, random(forward.weights_desc())},
                       {DNNL_ARG_DST, random(forward.dst_desc())}}});
    calls_.push_back({dnnl::convolution_backward_weights(backward_weights),
                      {{DNNL_ARG_SRC, random(backward_weights.src_desc())},
                       {DNNL_ARG_DIFF_DST, random(backward_weights.diff_dst_desc())},
                       {DNNL_ARG_DIFF_WEIGHTS, random(backward_weights.diff_weights_desc())}}});
    if (kind.from == 3) return;  // the images need no gradient
    const dnnl::convolution_backward_data::primitive_desc backward_data(
        engine, kDirect, x, weights, y, strides, padding, padding, forward);
    calls_.push_back({dnnl::convolution_backward_data(backward_data),
                      {{DNNL_ARG_DIFF_DST, random(backward_data.diff_dst_desc())},
                       {DNNL_ARG_WEIGHTS, random(backward_data.weights_desc())},
                       {DNNL_ARG_DIFF_SRC, random(backward_data.diff_src_desc())}}});
  }

  void Run(dnnl::stream& stream) {
    for (const auto& [primitive, arguments] : calls_) primitive.execute(stream, arguments);
  }

 private:
  std::vector<std::pair<dnnl::primitive, std::unordered_map<int, dnnl::memory>>> calls_;
};

void Resnet20OneDnnConvolutions(benchmark::State& state) {
  backend::onednn::MakeBackend(1);  // oneDNN keeps to one thread from now on
  const dnnl::engine engine(dnnl::engine::kind::cpu, 0);
  dnnl::stream stream(engine);
  const int batch = static_cast<int>(state.range(0));
  std::vector<OneDnnConvolution> convolutions;
  for (const Kind& kind : kKinds) {
    for (int i = 0; i < kind.count; ++i) convolutions.emplace_back(kind, batch, engine);
  }
  for (auto _ : state) {
    for (OneDnnConvolution& convolution : convolutions) convolution.Run(stream);
    stream.wait();
  }
  state.counters["samples/s"] = benchmark::Counter(static_cast<double>(state.iterations()) * batch,
                                                   benchmark::Counter::kIsRate);
}
BENCHMARK(Resnet20OneDnnConvolutions)->Arg(32)->Unit(benchmark::kMillisecond);

void SgdUpdate(benchmark::State& state) {
  const size_t size = static_cast<size_t>(state.range(0));
  std::vector<float> weights(size), momentum(size);
  const std::vector<float> gradient = RandomValues(size);
  for (auto _ : state) {
    optimizer::SgdUpdate(weights, momentum, gradient,
                         {.learning_rate = 1e-3f, .momentum = 0.9f, .weight_decay = 1e-4f}, size);
    benchmark::DoNotOptimize(weights.data());
  }
  state.SetBytesProcessed(static_cast<int64_t>(state.iterations() * size * sizeof(float)));
}
BENCHMARK(SgdUpdate)->Arg(1 << 18)->Arg(1 << 25);

}  // namespace
}  // namespace grapevine
