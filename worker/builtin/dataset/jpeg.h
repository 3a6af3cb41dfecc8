#pragma once

#include <cstdint>
#include <span>

#include "absl/status/statusor.h"
#include "worker/builtin/dataset/rgb_image.h"

namespace grapevine::dataset {

// InvalidArgument if it is not a JPEG or has more than kMostPixels.
absl::StatusOr<ImageSize> JpegSize(std::span<const uint8_t> bytes);

// Decodes a JPEG at `eighths`/8 of its size (rounded up), 1 to 8. A smaller size costs less, since
// the decoder skips the high frequencies. Missing and damaged parts become grey; InvalidArgument if
// nothing can be decoded.
absl::StatusOr<RgbImage> DecodeJpeg(std::span<const uint8_t> bytes, int eighths);

}  // namespace grapevine::dataset
