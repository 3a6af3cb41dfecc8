#pragma once

#include <png.h>

#include <cstdint>
#include <vector>

#include "worker/builtin/dataset/rgb_image.h"

namespace grapevine::dataset {

// Pixels as libpng's `format` has them, in a PNG file.
inline std::vector<uint8_t> EncodePng(const std::vector<uint8_t>& pixels, const ImageSize& size,
                                      uint32_t format = PNG_FORMAT_RGB) {
  png_image image = {};
  image.version = PNG_IMAGE_VERSION;
  image.width = static_cast<uint32_t>(size.width);
  image.height = static_cast<uint32_t>(size.height);
  image.format = format;
  png_alloc_size_t length = 0;
  png_image_write_get_memory_size(image, length, 0, pixels.data(), 0, nullptr);
  std::vector<uint8_t> file(length);
  png_image_write_to_memory(&image, file.data(), &length, 0, pixels.data(), 0, nullptr);
  file.resize(length);
  return file;
}

}  // namespace grapevine::dataset
