#pragma once

#include <cstdint>
#include <span>

#include "absl/status/statusor.h"
#include "worker/builtin/dataset/rgb_image.h"

namespace grapevine::dataset {

// Checks the first bytes, since some PNG files are called .JPEG, one in ImageNet too.
bool IsPng(std::span<const uint8_t> bytes);

// InvalidArgument if it is not a PNG or has more than kMostPixels.
absl::StatusOr<ImageSize> PngSize(std::span<const uint8_t> bytes);

// Decodes a PNG of any kind at 1/`shrink` of its size (rounded up); each pixel is the mean of those
// that it replaces. Ignores transparency. InvalidArgument if it is damaged or cut short.
absl::StatusOr<RgbImage> DecodePng(std::span<const uint8_t> bytes, int shrink);

}  // namespace grapevine::dataset
