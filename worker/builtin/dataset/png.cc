#include "worker/builtin/dataset/png.h"

#include <fmt/format.h>
#include <png.h>

#include <algorithm>
#include <array>
#include <vector>

#include "absl/status/status.h"

namespace grapevine::dataset {
namespace {

// Thread-compatible.
class PngDecoder {
 public:
  explicit PngDecoder(std::span<const uint8_t> bytes) {
    image_.version = PNG_IMAGE_VERSION;
    png_image_begin_read_from_memory(&image_, bytes.data(), bytes.size());
  }
  ~PngDecoder() { png_image_free(&image_); }
  PngDecoder(const PngDecoder&) = delete;
  PngDecoder& operator=(const PngDecoder&) = delete;

  absl::StatusOr<ImageSize> Size() const {
    if (PNG_IMAGE_FAILED(image_)) return Refusal();
    if (uint64_t{image_.height} * image_.width > uint64_t{kMostPixels}) {
      return absl::InvalidArgumentError(
          fmt::format("a PNG must have at most {} pixels, got {} x {}", kMostPixels, image_.width,
                      image_.height));
    }
    return ImageSize{.height = static_cast<int32_t>(image_.height),
                     .width = static_cast<int32_t>(image_.width)};
  }

  // Red, green, blue and alpha. REQUIRES: Size() is ok.
  absl::StatusOr<std::vector<uint8_t>> Pixels() {
    image_.format = PNG_FORMAT_RGBA;
    image_.flags |= PNG_IMAGE_FLAG_16BIT_sRGB;  // 16-bit files are sRGB by default too
    std::vector<uint8_t> pixels(PNG_IMAGE_SIZE(image_));
    if (png_image_finish_read(&image_, nullptr, pixels.data(), 0, nullptr) == 0) return Refusal();
    return pixels;
  }

 private:
  absl::Status Refusal() const {
    return absl::InvalidArgumentError(fmt::format("not a PNG: {}", image_.message));
  }

  png_image image_ = {};
};

}  // namespace

bool IsPng(std::span<const uint8_t> bytes) {
  constexpr std::array<uint8_t, 8> kBegin = {0x89, 'P', 'N', 'G', '\r', '\n', 0x1a, '\n'};
  return bytes.size() >= kBegin.size() && std::ranges::equal(bytes.first(kBegin.size()), kBegin);
}

absl::StatusOr<ImageSize> PngSize(std::span<const uint8_t> bytes) {
  return PngDecoder(bytes).Size();
}

absl::StatusOr<RgbImage> DecodePng(std::span<const uint8_t> bytes, int shrink) {
  PngDecoder decoder(bytes);
  const auto size = decoder.Size();
  if (!size.ok()) return size.status();
  const auto pixels = decoder.Pixels();
  if (!pixels.ok()) return pixels.status();
  RgbImage image{.size = {.height = (size->height + shrink - 1) / shrink,
                          .width = (size->width + shrink - 1) / shrink}};
  image.pixels.reserve(size_t{3} * image.size.height * image.size.width);
  for (int32_t top = 0; top < size->height; top += shrink) {
    const int32_t bottom = std::min(top + shrink, size->height);
    for (int32_t left = 0; left < size->width; left += shrink) {
      const int32_t right = std::min(left + shrink, size->width);
      std::array<uint32_t, 3> sum{};
      for (int32_t y = top; y < bottom; ++y) {
        for (int32_t x = left; x < right; ++x) {
          const uint8_t* const pixel = &(*pixels)[(size_t{1} * y * size->width + x) * 4];
          for (int c = 0; c < 3; ++c) sum[c] += pixel[c];
        }
      }
      const uint32_t count = (bottom - top) * (right - left);
      for (const uint32_t each : sum) {
        image.pixels.push_back(static_cast<uint8_t>((each + count / 2) / count));
      }
    }
  }
  return image;
}

}  // namespace grapevine::dataset
