#pragma once

#include <turbojpeg.h>

#include <cstdint>
#include <vector>

#include "worker/builtin/dataset/jpeg.h"

namespace grapevine::dataset {

// Pixels as turbojpeg's TJPF_RGB or TJPF_CMYK, in a JPEG file that hardly loses any of it.
inline std::vector<uint8_t> EncodeJpeg(const std::vector<uint8_t>& pixels, const ImageSize& size,
                                       int format = TJPF_RGB) {
  const tjhandle encoder = tjInitCompress();
  unsigned char* bytes = nullptr;
  unsigned long length = 0;  // NOLINT: turbojpeg's type
  tjCompress2(encoder, pixels.data(), size.width, 0, size.height, format, &bytes, &length,
              TJSAMP_444, 100, 0);
  std::vector<uint8_t> file(bytes, bytes + length);
  tjFree(bytes);
  tjDestroy(encoder);
  return file;
}

}  // namespace grapevine::dataset
