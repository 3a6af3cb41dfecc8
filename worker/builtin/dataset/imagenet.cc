#include "worker/builtin/dataset/imagenet.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "base/check.h"
#include "base/log.h"
#include "worker/builtin/dataset/input_file.h"
#include "worker/builtin/dataset/jpeg.h"
#include "worker/builtin/dataset/picture_folders.h"
#include "worker/builtin/dataset/png.h"
#include "worker/builtin/dataset/unread_samples.h"
#include "worker/train/random_stream.h"

namespace grapevine::dataset {
namespace {

constexpr int32_t kExtent = 224;
constexpr Shape kImageNetShape = {3, kExtent, kExtent};
constexpr std::array<float, 3> kMean = {0.485f, 0.456f, 0.406f};
constexpr std::array<float, 3> kDeviation = {0.229f, 0.224f, 0.225f};
constexpr size_t kMostBytes = size_t{1} << 28;  // of one file

// Part of an image, in pixels.
struct Region {
  double top = 0, left = 0;
  double height = 0, width = 0;
};

Region Middle(const ImageSize& size) {
  const double side = 0.875 * std::min(size.height, size.width);
  return {(size.height - side) / 2, (size.width - side) / 2, side, side};
}

Region RandomPart(const ImageSize& size, train::RandomStream& random) {
  constexpr int kTries = 10;
  const auto uniform = [&](double from, double to) {
    return from + (to - from) * (random.Symmetric() + 1) / 2;
  };
  for (int i = 0; i < kTries; ++i) {
    const double area = uniform(0.08, 1) * size.height * size.width;
    const double ratio = std::exp(uniform(std::log(3.0 / 4), std::log(4.0 / 3)));
    const double width = std::sqrt(area * ratio), height = std::sqrt(area / ratio);
    if (width > size.width || height > size.height) continue;
    return {uniform(0, size.height - height), uniform(0, size.width - width), height, width};
  }
  return Middle(size);
}

// The smallest scale, in eighths, that still decodes a pixel for each pixel of the sample.
int EighthsFor(const Region& region) {
  const double needed = 8 * kExtent / std::min(region.height, region.width);
  return static_cast<int>(std::clamp(std::ceil(needed), 1.0, 8.0));
}

// The position of a sample's pixel between two pixels of the image's row or column.
struct Place {
  int32_t first = 0, second = 0;
  float share = 0;  // weight of the second
};

std::array<Place, kExtent> Places(double begin, double length, int32_t extent) {
  std::array<Place, kExtent> places;
  for (int32_t i = 0; i < kExtent; ++i) {
    const double at = std::clamp(begin + (i + 0.5) * length / kExtent - 0.5, 0.0, extent - 1.0);
    const auto first = static_cast<int32_t>(at);
    places[i] = {first, std::min(first + 1, extent - 1), static_cast<float>(at - first)};
  }
  return places;
}

// Bilinear interpolation and normalisation.
void Resample(const RgbImage& image, const Region& region, bool mirror, std::span<float> sample) {
  const auto rows = Places(region.top, region.height, image.size.height);
  const auto columns = Places(region.left, region.width, image.size.width);
  constexpr size_t kPlane = size_t{1} * kExtent * kExtent;
  std::array<float, 3> factor;
  std::array<float, 3> offset;
  for (int c = 0; c < 3; ++c) {
    factor[c] = 1 / (255 * kDeviation[c]);
    offset[c] = -kMean[c] / kDeviation[c];
  }
  for (int32_t y = 0; y < kExtent; ++y) {
    const Place& row = rows[y];
    const uint8_t* const upper = image.pixels.data() + size_t{3} * row.first * image.size.width;
    const uint8_t* const lower = image.pixels.data() + size_t{3} * row.second * image.size.width;
    float* const out = sample.data() + size_t{1} * y * kExtent;
    for (int32_t x = 0; x < kExtent; ++x) {
      const Place& column = columns[mirror ? kExtent - 1 - x : x];
      for (int c = 0; c < 3; ++c) {
        const int32_t left = 3 * column.first + c, right = 3 * column.second + c;
        const float above = upper[left] + column.share * (upper[right] - upper[left]);
        const float below = lower[left] + column.share * (lower[right] - lower[left]);
        out[c * kPlane + x] = (above + row.share * (below - above)) * factor[c] + offset[c];
      }
    }
  }
}

// Thread-safe.
class ImageNet final : public Dataset {
 public:
  ImageNet(int32_t classes, FileList train, FileList test, std::vector<Warning> warnings)
      : classes_(classes),
        train_(std::move(train)),
        test_(std::move(test)),
        warnings_(std::move(warnings)) {}

  const Shape& shape() const override { return kImageNetShape; }
  int32_t classes() const override { return classes_; }
  int64_t size(Split split) const override { return Files(split).size(); }

  int32_t Get(Split split, int64_t index, std::span<float> image) const override {
    return Read(Files(split), index, nullptr, image);
  }

  int32_t GetAugmented(uint64_t seed, int64_t epoch, int64_t index,
                       std::span<float> image) const override {
    train::RandomStream random(seed, static_cast<uint64_t>(epoch), static_cast<uint64_t>(index));
    return Read(train_, index, &random, image);
  }

  absl::Status Readable() const override { return unread_.Verdict(); }
  std::vector<Warning> Warnings() const override {
    std::vector<Warning> all = unread_.Warnings();
    all.insert(all.end(), warnings_.begin(), warnings_.end());
    return all;
  }

 private:
  const FileList& Files(Split split) const { return split == Split::kTrain ? train_ : test_; }

  int32_t Read(const FileList& files, int64_t index, train::RandomStream* random,
               std::span<float> sample) const {
    GRAPEVINE_CHECK(sample.size() == kImageNetShape.elements() && index >= 0 &&
                    index < files.size());
    const absl::Status status = ReadFrom(files.PathOf(index), random, sample);
    unread_.Note(status);
    if (!status.ok()) std::ranges::fill(sample, 0.0f);
    return files.LabelOf(index);
  }

  static absl::Status ReadFrom(const char* path, train::RandomStream* random,
                               std::span<float> sample) {
    const auto bytes = ReadFile(path, kMostBytes);
    if (!bytes.ok()) return bytes.status();
    const auto broken = [&](const absl::Status& status) {
      return absl::InvalidArgumentError(fmt::format("{}: {}", path, std::string(status.message())));
    };
    const bool png = IsPng(*bytes);
    const auto size = png ? PngSize(*bytes) : JpegSize(*bytes);
    if (!size.ok()) return broken(size.status());
    Region region = random != nullptr ? RandomPart(*size, *random) : Middle(*size);
    const bool mirror = random != nullptr && random->Below(2) == 1;
    const int eighths = EighthsFor(region);
    const auto image = png ? DecodePng(*bytes, 8 / eighths) : DecodeJpeg(*bytes, eighths);
    if (!image.ok()) return broken(image.status());
    const double down = 1.0 * image->size.height / size->height;
    const double across = 1.0 * image->size.width / size->width;
    region = {region.top * down, region.left * across, region.height * down, region.width * across};
    Resample(*image, region, mirror, sample);
    return absl::OkStatus();
  }

  const int32_t classes_;
  const FileList train_;
  const FileList test_;
  const std::vector<Warning> warnings_;
  mutable UnreadSamples unread_;
};

}  // namespace

absl::StatusOr<std::unique_ptr<const Dataset>> OpenImageNet(const std::string& folder) {
  auto found = FindPictures(folder);
  if (!found.ok()) return found.status();
  for (const Warning& warning : found->warnings) LogWarn("{}", warning.message);
  return std::make_unique<ImageNet>(static_cast<int32_t>(found->classes.size()),
                                    std::move(found->train), std::move(found->test),
                                    std::move(found->warnings));
}

}  // namespace grapevine::dataset
