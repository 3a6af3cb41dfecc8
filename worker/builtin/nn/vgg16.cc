#include <algorithm>

#include "fmt/core.h"
#include "worker/builtin/nn/models.h"

namespace grapevine::nn {

absl::StatusOr<std::unique_ptr<Network>> MakeVgg16(const backend::Shape& images, int classes,
                                                   backend::Backend& backend) {
  constexpr int kConvolutions[] = {2, 2, 3, 3, 3};  // before each pooling
  NetworkBuilder net(backend, images);
  backend::Tensor* x = net.images();
  int stage = 0, channels = 64;
  for (const int convolutions : kConvolutions) {
    ++stage;
    for (int i = 1; i <= convolutions; ++i) {
      x = net.Convolution(fmt::format("stage{}.conv{}", stage, i), x,
                          {.output_channels = channels});
      x = net.BatchNorm(fmt::format("stage{}.norm{}", stage, i), x, nullptr, {.relu = true});
    }
    x = net.Pool(x, {});
    channels = std::min(2 * channels, 512);
  }
  x = net.Linear("linear", x, {.outputs = classes});
  return std::move(net).Finish(x);
}

}  // namespace grapevine::nn
