#include "worker/builtin/dataset/jpeg.h"

#include <gtest/gtest.h>

#include <span>

#include "tests/worker/builtin/dataset/jpeg_file.h"
#include "worker/train/random_stream.h"

namespace grapevine::dataset {
namespace {

// Red to the left of the middle, blue to the right.
std::vector<uint8_t> TwoColors(const ImageSize& size) {
  std::vector<uint8_t> pixels;
  for (int i = 0; i < size.height * size.width; ++i) {
    const bool left = i % size.width < size.width / 2;
    pixels.insert(pixels.end(), {uint8_t(left ? 255 : 0), 0, uint8_t(left ? 0 : 255)});
  }
  return pixels;
}

TEST(JpegTest, DecodesAtTheSizeAskedFor) {
  const ImageSize size{.height = 24, .width = 50};
  const std::vector<uint8_t> file = EncodeJpeg(TwoColors(size), size);
  EXPECT_EQ(*JpegSize(file), size);
  for (const auto& [eighths, expected] :
       {std::pair(8, size), std::pair(4, ImageSize{12, 25}), std::pair(1, ImageSize{3, 7})}) {
    const auto image = DecodeJpeg(file, eighths);
    ASSERT_TRUE(image.ok()) << image.status();
    EXPECT_EQ(image->size, expected);
    ASSERT_EQ(image->pixels.size(), 3u * expected.height * expected.width);
    EXPECT_NEAR(image->pixels[0], 255, 4);
    EXPECT_NEAR(image->pixels[2], 0, 4);
    EXPECT_NEAR(image->pixels.back(), 255, 4);
  }
}

TEST(JpegTest, DecodesWhatIsMadeForPrint) {
  constexpr ImageSize kSize{.height = 8, .width = 8};
  std::vector<uint8_t> pixels;
  for (int i = 0; i < 64; ++i) pixels.insert(pixels.end(), {200, 100, 50, 255});
  const auto image = DecodeJpeg(EncodeJpeg(pixels, kSize, TJPF_CMYK), 8);
  ASSERT_TRUE(image.ok()) << image.status();
  ASSERT_EQ(image->pixels.size(), 3u * 64);
  EXPECT_NEAR(image->pixels[0], 200, 4);
  EXPECT_NEAR(image->pixels[1], 100, 4);
  EXPECT_NEAR(image->pixels[2], 50, 4);
}

TEST(JpegTest, WhatIsCutShortIsSeenAsFarAsItGoes) {
  constexpr ImageSize kSize{.height = 64, .width = 64};
  std::vector<uint8_t> pixels(3 * 64 * 64);
  train::RandomStream random(1);
  for (uint8_t& value : pixels) value = static_cast<uint8_t>(random.Below(256));
  const std::vector<uint8_t> file = EncodeJpeg(pixels, kSize);
  for (size_t length = 0; length < file.size(); length += 101) {
    const auto image = DecodeJpeg(std::span(file).first(length), 8);
    if (image.ok()) {
      EXPECT_EQ(image->pixels.size(), pixels.size());
    }
  }
  const auto half = DecodeJpeg(std::span(file).first(file.size() / 2), 8);
  ASSERT_TRUE(half.ok()) << half.status();
  for (int i = 0; i < 3 * 64; ++i) EXPECT_NEAR(half->pixels[i], pixels[i], 5) << i;
}

TEST(JpegTest, WhatIsNoneIsInvalid) {
  const std::vector<uint8_t> text(100, 'a');
  EXPECT_EQ(JpegSize(text).status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(JpegSize({}).status().code(), absl::StatusCode::kInvalidArgument);
  EXPECT_EQ(DecodeJpeg(text, 8).status().code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace grapevine::dataset
