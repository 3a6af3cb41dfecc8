#include <array>

#include "fmt/core.h"
#include "worker/builtin/nn/models.h"

namespace grapevine::nn {
namespace {

using backend::PoolOptions;
using backend::Tensor;

// Ends a block: its last normalisation adds the shortcut, which is a projection if the shape
// changes (option B).
Tensor* AddShortcut(NetworkBuilder& net, const std::string& name, const char* last_norm, Tensor* x,
                    Tensor* y, int stride) {
  const int channels = y->shape().c;
  if (stride != 1 || x->shape().c != channels) {
    x = net.Convolution(name + ".shortcut_conv", x,
                        {.output_channels = channels, .kernel = 1, .stride = stride, .padding = 0});
    x = net.BatchNorm(name + ".shortcut_norm", x, nullptr, {});
  }
  return net.BatchNorm(name + last_norm, y, x, {.relu = true});
}

Tensor* BasicBlock(NetworkBuilder& net, const std::string& name, Tensor* x, int width, int stride) {
  Tensor* y = net.Convolution(name + ".conv1", x, {.output_channels = width, .stride = stride});
  y = net.BatchNorm(name + ".norm1", y, nullptr, {.relu = true});
  y = net.Convolution(name + ".conv2", y, {.output_channels = width});
  return AddShortcut(net, name, ".norm2", x, y, stride);
}

// With the stride in the 3 × 3 convolution: version 1.5.
Tensor* BottleneckBlock(NetworkBuilder& net, const std::string& name, Tensor* x, int width,
                        int stride) {
  Tensor* y =
      net.Convolution(name + ".conv1", x, {.output_channels = width, .kernel = 1, .padding = 0});
  y = net.BatchNorm(name + ".norm1", y, nullptr, {.relu = true});
  y = net.Convolution(name + ".conv2", y, {.output_channels = width, .stride = stride});
  y = net.BatchNorm(name + ".norm2", y, nullptr, {.relu = true});
  y = net.Convolution(name + ".conv3", y,
                      {.output_channels = 4 * width, .kernel = 1, .padding = 0});
  return AddShortcut(net, name, ".norm3", x, y, stride);
}

absl::StatusOr<std::unique_ptr<Network>> MakeResnet(const backend::Shape& images, int classes,
                                                    const std::array<int, 4>& blocks,
                                                    decltype(&BasicBlock) block,
                                                    backend::Backend& backend) {
  NetworkBuilder net(backend, images);
  if (net.images() == nullptr) return std::move(net).Finish(nullptr);
  Tensor* x = net.Convolution("conv", net.images(),
                              {.output_channels = 64, .kernel = 7, .stride = 2, .padding = 3});
  x = net.BatchNorm("norm", x, nullptr, {.relu = true});
  x = net.Pool(x, {.kernel = 3, .stride = 2, .padding = 1});
  int width = 64;
  for (size_t stage = 0; stage < blocks.size(); ++stage, width *= 2) {
    for (int i = 0; i < blocks[stage]; ++i) {
      const int stride = stage > 0 && i == 0 ? 2 : 1;
      x = block(net, fmt::format("stage{}.block{}", stage + 1, i + 1), x, width, stride);
    }
  }
  x = net.Pool(x, {.kind = PoolOptions::Kind::kAverage, .kernel = 0});
  x = net.Linear("linear", x, {.outputs = classes});
  return std::move(net).Finish(x);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Network>> MakeResnet18(const backend::Shape& images, int classes,
                                                      backend::Backend& backend) {
  return MakeResnet(images, classes, {2, 2, 2, 2}, BasicBlock, backend);
}

absl::StatusOr<std::unique_ptr<Network>> MakeResnet50(const backend::Shape& images, int classes,
                                                      backend::Backend& backend) {
  return MakeResnet(images, classes, {3, 4, 6, 3}, BottleneckBlock, backend);
}

}  // namespace grapevine::nn
