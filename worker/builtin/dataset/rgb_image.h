#pragma once

#include <cstdint>
#include <vector>

namespace grapevine::dataset {

struct ImageSize {
  int32_t height = 0;
  int32_t width = 0;
  bool operator==(const ImageSize&) const = default;
};

inline constexpr int64_t kMostPixels = int64_t{1} << 28;  // of an image that is decoded

// Three bytes a pixel, red first, row by row.
struct RgbImage {
  ImageSize size;
  std::vector<uint8_t> pixels;
};

}  // namespace grapevine::dataset
