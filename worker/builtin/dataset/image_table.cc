#include "worker/builtin/dataset/image_table.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/container/fixed_array.h"
#include "base/check.h"
#include "worker/train/random_stream.h"

namespace grapevine::dataset {
namespace {

using PixelBuffer = absl::FixedArray<uint8_t, 4096>;  // on the stack up to that size

}  // namespace

ByteImages InOrder(std::shared_ptr<const Bytes> pixels, size_t header, size_t elements,
                   std::vector<uint8_t> labels) {
  GRAPEVINE_CHECK(pixels->size() == header + labels.size() * elements);
  ByteImages images{.labels = std::move(labels)};
  images.pixels.reserve(images.labels.size());
  for (size_t i = 0; i < images.labels.size(); ++i) {
    images.pixels.push_back({pixels.get(), header + i * elements});
  }
  images.held.push_back(std::move(pixels));
  return images;
}

ImageTable::ImageTable(TableOptions options, ByteImages train, ByteImages test)
    : options_(std::move(options)), train_(std::move(train)), test_(std::move(test)) {
  for (const ByteImages* images : {&train_, &test_}) {
    GRAPEVINE_CHECK(images->pixels.size() == images->labels.size());
  }
  const auto channels = static_cast<size_t>(options_.shape.channels);
  GRAPEVINE_CHECK(options_.mean.size() == channels && options_.deviation.size() == channels);
  for (size_t c = 0; c < channels; ++c) {
    factor_.push_back(static_cast<float>(1 / (options_.scale * options_.deviation[c])));
    offset_.push_back(static_cast<float>(-options_.mean[c] / options_.deviation[c]));
  }
}

absl::Status ImageTable::ReadPixels(Split split, int64_t index, std::span<uint8_t> pixels) const {
  GRAPEVINE_CHECK(pixels.size() == options_.shape.elements() && index >= 0 && index < size(split));
  const ByteImages::Place& place = Images(split).pixels[index];
  return place.in->Read(place.offset, pixels);
}

void ImageTable::PixelsOrGrey(Split split, int64_t index, std::span<uint8_t> pixels) const {
  const absl::Status status = ReadPixels(split, index, pixels);
  unread_.Note(status);
  if (status.ok()) return;
  const size_t plane = pixels.size() / options_.shape.channels;
  for (size_t i = 0; i < pixels.size(); ++i) {
    pixels[i] = static_cast<uint8_t>(std::lround(options_.mean[i / plane] * options_.scale));
  }
}

int32_t ImageTable::Get(Split split, int64_t index, std::span<float> image) const {
  const size_t elements = options_.shape.elements();
  GRAPEVINE_CHECK(image.size() == elements);
  PixelBuffer pixels(elements);
  PixelsOrGrey(split, index, {pixels.data(), pixels.size()});
  const uint8_t* pixel = pixels.data();
  float* out = image.data();
  const size_t plane = elements / options_.shape.channels;
  for (int32_t c = 0; c < options_.shape.channels; ++c) {
    for (size_t i = 0; i < plane; ++i) *out++ = *pixel++ * factor_[c] + offset_[c];
  }
  return LabelOf(split, index);
}

Placement ImageTable::Place(uint64_t seed, int64_t epoch, int64_t index) const {
  GRAPEVINE_CHECK(index >= 0 && index < size(Split::kTrain));
  Placement placement{.index = static_cast<int32_t>(index)};
  if (options_.max_shift == 0) return placement;
  train::RandomStream random(seed, static_cast<uint64_t>(epoch), static_cast<uint64_t>(index));
  const auto shift = [&] {
    return static_cast<int16_t>(static_cast<int32_t>(random.Below(2 * options_.max_shift + 1)) -
                                options_.max_shift);
  };
  placement.down = shift();
  placement.right = shift();
  placement.mirror = random.Below(2) == 1;
  return placement;
}

int32_t ImageTable::GetAugmented(uint64_t seed, int64_t epoch, int64_t index,
                                 std::span<float> image) const {
  if (options_.max_shift == 0) return Get(Split::kTrain, index, image);
  const Shape& shape = options_.shape;
  GRAPEVINE_CHECK(image.size() == shape.elements());
  const Placement placement = Place(seed, epoch, index);
  const int32_t right = placement.right;

  PixelBuffer pixels(shape.elements());
  PixelsOrGrey(Split::kTrain, index, {pixels.data(), pixels.size()});
  float* out = image.data();
  for (int32_t c = 0; c < shape.channels; ++c) {
    for (int32_t y = 0; y < shape.height; ++y, out += shape.width) {
      const int32_t from_y = y + placement.down;
      std::fill(out, out + shape.width, 0.0f);
      if (from_y < 0 || from_y >= shape.height) continue;
      const uint8_t* row = pixels.data() + (c * shape.height + from_y) * shape.width;
      const int32_t first = std::max(0, -right);
      const int32_t end = std::min(shape.width, shape.width - right);
      for (int32_t x = first; x < end; ++x) {
        out[placement.mirror ? shape.width - 1 - x : x] = row[x + right] * factor_[c] + offset_[c];
      }
    }
  }
  return LabelOf(Split::kTrain, index);
}

}  // namespace grapevine::dataset
