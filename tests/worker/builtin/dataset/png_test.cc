#include "worker/builtin/dataset/png.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <span>

#include "tests/worker/builtin/dataset/jpeg_file.h"
#include "tests/worker/builtin/dataset/png_file.h"
#include "tests/worker/builtin/dataset/random_bytes.h"

namespace grapevine::dataset {
namespace {

using testing::HasSubstr;

ImageSize SomeSize(train::RandomStream& random) {
  return {.height = 1 + static_cast<int32_t>(random.Below(40)),
          .width = 1 + static_cast<int32_t>(random.Below(40))};
}

TEST(PngTest, EachPixelIsTheMeanOfThoseItStandsFor) {
  for (uint64_t seed = 0; seed < 100; ++seed) {
    train::RandomStream random(seed);
    const ImageSize size = SomeSize(random);
    const auto pixels = RandomBytes(size_t{3} * size.height * size.width, random);
    const auto file = EncodePng(pixels, size);
    EXPECT_TRUE(IsPng(file));
    EXPECT_EQ(PngSize(file).value(), size);
    EXPECT_EQ(DecodePng(file, 1)->pixels, pixels) << seed;
    const int shrink = 1 + static_cast<int>(random.Below(8));
    const auto small = DecodePng(file, shrink);
    ASSERT_TRUE(small.ok()) << small.status();
    ASSERT_EQ(small->pixels.size(), size_t{3} * small->size.height * small->size.width);
    for (int32_t i = 0; i < small->size.height * small->size.width; ++i) {
      const int32_t top = i / small->size.width * shrink, left = i % small->size.width * shrink;
      double sum = 0;
      int count = 0;
      for (int32_t y = top; y < std::min(top + shrink, size.height); ++y) {
        for (int32_t x = left; x < std::min(left + shrink, size.width); ++x, ++count) {
          sum += pixels[3 * (y * size.width + x)];
        }
      }
      EXPECT_NEAR(small->pixels[3 * i], sum / count, 0.51) << seed;
    }
  }
}

TEST(PngTest, GreyAndTransparentOnesAreRgb) {
  train::RandomStream random(1);
  constexpr ImageSize kSize{.height = 5, .width = 7};
  const auto grey = RandomBytes(35, random);
  const auto read_grey = DecodePng(EncodePng(grey, kSize, PNG_FORMAT_GRAY), 1);
  ASSERT_TRUE(read_grey.ok()) << read_grey.status();
  auto clear = RandomBytes(35 * 4, random);
  const auto read_clear = DecodePng(EncodePng(clear, kSize, PNG_FORMAT_RGBA), 1);
  ASSERT_TRUE(read_clear.ok()) << read_clear.status();
  for (size_t i = 0; i < 35; ++i) {
    for (size_t c = 0; c < 3; ++c) {
      EXPECT_EQ(read_grey->pixels[3 * i + c], grey[i]);
      EXPECT_EQ(read_clear->pixels[3 * i + c], clear[4 * i + c]);
    }
  }
}

TEST(PngTest, WhatIsDamagedIsAnImageOrAnError) {
  train::RandomStream random(2);
  constexpr ImageSize kSize{.height = 30, .width = 30};
  const auto file = EncodePng(RandomBytes(2700, random), kSize);
  for (size_t length = 0; length + 40 < file.size(); length += 7) {  // checksums follow
    EXPECT_FALSE(DecodePng(std::span(file).first(length), 1).ok()) << length;
  }
  for (int i = 0; i < 1000; ++i) {
    auto damaged = file;
    for (uint64_t n = 1 + random.Below(4); n > 0; --n) {
      damaged[random.Below(random.Below(2) == 0 ? 40 : file.size())] =
          static_cast<uint8_t>(random.Below(256));
    }
    const auto image = DecodePng(damaged, 2);
    if (image.ok()) {
      EXPECT_EQ(image->pixels.size(), size_t{3} * image->size.height * image->size.width);
    } else {
      EXPECT_EQ(image.status().code(), absl::StatusCode::kInvalidArgument);
    }
  }
}

TEST(PngTest, WhatIsNoneIsInvalid) {
  constexpr ImageSize kSize{.height = 1, .width = 1};
  EXPECT_FALSE(IsPng({}));
  EXPECT_FALSE(IsPng(EncodeJpeg({1, 2, 3}, kSize)));
  const std::vector<uint8_t> text(100, 'a');
  EXPECT_THAT(std::string(PngSize(text).status().message()), HasSubstr("not a PNG: "));
  EXPECT_EQ(PngSize({}).status().code(), absl::StatusCode::kInvalidArgument);
}

}  // namespace
}  // namespace grapevine::dataset
