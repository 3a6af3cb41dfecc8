#include "worker/builtin/dataset/dataset.h"

#include <fmt/format.h>

#include <algorithm>

#include "absl/status/status.h"
#include "worker/builtin/dataset/cifar10.h"
#include "worker/builtin/dataset/digits.h"
#include "worker/builtin/dataset/imagenet.h"
#include "worker/builtin/dataset/mnist.h"
#include "worker/builtin/dataset/synthetic.h"

namespace grapevine::dataset {
namespace {

// Memory limit of a synthetic set: enough for ImageNet's 1000 classes of 3 x 224 x 224.
constexpr double kMostSyntheticBytes = 1 << 30;

absl::StatusOr<std::unique_ptr<const Dataset>> OpenSynthetic(const Source& source) {
  const Shape& shape = source.shape;
  const std::string asked =
      fmt::format("synthetic: shape {} x {} x {}, {} classes, {} samples", shape.channels,
                  shape.height, shape.width, source.classes, source.samples);
  if (shape.channels < 1 || shape.height < 1 || shape.width < 1 || source.classes < 2 ||
      source.samples < 2) {
    return absl::InvalidArgumentError(
        asked + "; dimensions must be at least 1, classes and samples at least 2");
  }
  // In floating point, so that no product overflows.
  const double bytes =
      1.0 * sizeof(float) * source.classes * shape.channels * shape.height * shape.width;
  if (bytes > kMostSyntheticBytes) {
    return absl::InvalidArgumentError(fmt::format(
        "{}; one float32 image per class must take at most {:.0f} bytes in total, got {:.0f}",
        asked, kMostSyntheticBytes, bytes));
  }
  return std::make_unique<SyntheticDataset>(
      SyntheticOptions{.shape = shape,
                       .classes = source.classes,
                       .train_samples = source.samples,
                       .test_samples = std::max<int64_t>(source.samples / 10, source.classes)});
}

}  // namespace

int32_t Dataset::GetAugmented(uint64_t /*seed*/, int64_t /*epoch*/, int64_t index,
                              std::span<float> image) const {
  return Get(Split::kTrain, index, image);
}

absl::StatusOr<std::unique_ptr<const Dataset>> Open(const Source& source) {
  if (source.name == "digits") return OpenDigits();
  if (source.name == "mnist") return OpenMnist(source.path);
  if (source.name == "cifar10") return OpenCifar10(source.path);
  if (source.name == "imagenet") return OpenImageNet(source.path);
  if (source.name == "synthetic") return OpenSynthetic(source);
  return absl::InvalidArgumentError(fmt::format(
      "the dataset must be digits, mnist, cifar10, imagenet or synthetic, got {:?}", source.name));
}

}  // namespace grapevine::dataset
