#include "worker/builtin/dataset/jpeg.h"

#include <fmt/format.h>
#include <turbojpeg.h>

#include "absl/status/status.h"

namespace grapevine::dataset {
namespace {

// Use one per image: after a damaged image it would read the next one as its continuation.
//
// Thread-compatible.
class JpegDecoder {
 public:
  ~JpegDecoder() { tjDestroy(handle_); }
  JpegDecoder() = default;
  JpegDecoder(const JpegDecoder&) = delete;
  JpegDecoder& operator=(const JpegDecoder&) = delete;

  tjhandle handle() { return handle_; }
  absl::Status Refusal() {
    return absl::InvalidArgumentError(fmt::format("not a JPEG: {}", tjGetErrorStr2(handle_)));
  }

 private:
  const tjhandle handle_ = tjInitDecompress();
};

struct Header {
  ImageSize size;
  int color_space = 0;
};

absl::StatusOr<Header> ReadHeader(std::span<const uint8_t> bytes, JpegDecoder& decoder) {
  Header header;
  int subsampling = 0;
  if (tjDecompressHeader3(decoder.handle(), bytes.data(), bytes.size(), &header.size.width,
                          &header.size.height, &subsampling, &header.color_space) != 0 &&
      header.size == ImageSize()) {  // it also fails for small flaws that decoding tolerates
    return decoder.Refusal();
  }
  const ImageSize& size = header.size;
  if (size.height < 1 || size.width < 1 || int64_t{size.height} * size.width > kMostPixels) {
    return absl::InvalidArgumentError(fmt::format("a JPEG must have at most {} pixels, got {} x {}",
                                                  kMostPixels, size.width, size.height));
  }
  return header;
}

// Converts CMYK, which has four inverted bytes a pixel, to RGB.
void PrintToRgb(std::vector<uint8_t>& pixels) {
  size_t to = 0;
  for (size_t from = 0; from < pixels.size(); from += 4) {
    for (int c = 0; c < 3; ++c) {
      pixels[to++] = static_cast<uint8_t>(pixels[from + c] * pixels[from + 3] / 255);
    }
  }
  pixels.resize(to);
}

}  // namespace

absl::StatusOr<ImageSize> JpegSize(std::span<const uint8_t> bytes) {
  JpegDecoder decoder;
  const auto header = ReadHeader(bytes, decoder);
  if (!header.ok()) return header.status();
  return header->size;
}

absl::StatusOr<RgbImage> DecodeJpeg(std::span<const uint8_t> bytes, int eighths) {
  JpegDecoder decoder;
  const auto header = ReadHeader(bytes, decoder);
  if (!header.ok()) return header.status();
  const tjscalingfactor scale{eighths, 8};
  const bool print = header->color_space == TJCS_CMYK || header->color_space == TJCS_YCCK;
  const int format = print ? TJPF_CMYK : TJPF_RGB;
  RgbImage image{.size = {.height = TJSCALED(header->size.height, scale),
                          .width = TJSCALED(header->size.width, scale)}};
  image.pixels.assign(size_t{1} * image.size.height * image.size.width * tjPixelSize[format], 128);
  if (tjDecompress2(decoder.handle(), bytes.data(), bytes.size(), image.pixels.data(),
                    image.size.width, 0, image.size.height, format, 0) != 0 &&
      tjGetErrorCode(decoder.handle()) != TJERR_WARNING) {
    return decoder.Refusal();
  }
  if (print) PrintToRgb(image.pixels);
  return image;
}

}  // namespace grapevine::dataset
