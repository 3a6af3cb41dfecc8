#include "worker/builtin/dataset/imagenet.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>

#include "tests/worker/builtin/dataset/jpeg_file.h"
#include "tests/worker/builtin/dataset/png_file.h"
#include "tests/worker/builtin/dataset/test_folder.h"

namespace grapevine::dataset {
namespace {

using testing::HasSubstr;

constexpr size_t kPlane = size_t{224} * 224;

// White in the left third, black elsewhere.
std::vector<uint8_t> Striped(const ImageSize& size) {
  std::vector<uint8_t> pixels;
  for (int i = 0; i < size.height * size.width; ++i) {
    pixels.insert(pixels.end(), 3, i % size.width < size.width / 3 ? 255 : 0);
  }
  return EncodeJpeg(pixels, size);
}

// Of a pixel of the first channel.
float Normalised(float value) { return (value / 255 - 0.485f) / 0.229f; }

class ImageNetTest : public testing::Test {
 protected:
  ImageNetTest() {
    folder_.Write("train/n2/b.JPEG", Striped({.height = 300, .width = 600}));
    folder_.Write("train/n2/a.jpg", Striped({.height = 50, .width = 30}));
    folder_.Write("train/n2/notes.txt", {1, 2, 3});
    folder_.Write("train/n10/c.jpeg", Striped({.height = 1000, .width = 1000}));
    folder_.Write("val/n2/d.JPEG", Striped({.height = 512, .width = 512}));
  }

  std::string Refusal() const {
    const auto opened = OpenImageNet(folder_.path());
    return opened.ok() ? "" : std::string(opened.status().message());
  }

  const TestFolder folder_;
  std::vector<float> image_ = std::vector<float>(3 * kPlane);
};

TEST_F(ImageNetTest, ReadsFoldersOfClassesInTheOrderOfTheirNames) {
  const auto opened = OpenImageNet(folder_.path());
  ASSERT_TRUE(opened.ok()) << opened.status();
  const Dataset& imagenet = **opened;
  EXPECT_EQ(imagenet.shape(), (Shape{3, 224, 224}));
  EXPECT_EQ(imagenet.classes(), 2);
  EXPECT_EQ(imagenet.size(Split::kTrain), 3);
  EXPECT_EQ(imagenet.size(Split::kTest), 1);
  EXPECT_EQ(imagenet.Get(Split::kTrain, 0, image_), 0);  // n10
  EXPECT_EQ(imagenet.Get(Split::kTrain, 2, image_), 1);
  EXPECT_EQ(imagenet.Get(Split::kTest, 0, image_), 1);
  // The middle 7/8 of 512 pixels: white ends a third of the way less a sixteenth.
  const float* const row = image_.data() + 100 * 224;
  EXPECT_NEAR(row[0], Normalised(255), 0.1);
  EXPECT_NEAR(row[66], Normalised(255), 0.1);
  EXPECT_NEAR(row[72], Normalised(0), 0.1);
  EXPECT_NEAR(row[223], Normalised(0), 0.1);
  EXPECT_NEAR(image_[2 * kPlane + 223], -0.406 / 0.225, 0.1);
}

TEST_F(ImageNetTest, TrainingSeesPartsOfImagesAndMirrorsThem) {
  const auto imagenet = OpenImageNet(folder_.path());
  ASSERT_TRUE(imagenet.ok());
  int white_left = 0, white_right = 0;
  std::vector<float> again(image_.size());
  for (int64_t epoch = 0; epoch < 20; ++epoch) {
    for (int64_t index = 0; index < 3; ++index) {
      const int32_t label = (*imagenet)->GetAugmented(7, epoch, index, image_);
      EXPECT_EQ((*imagenet)->GetAugmented(7, epoch, index, again), label);
      EXPECT_EQ(again, image_);
      const auto [least, most] = std::ranges::minmax(image_);
      EXPECT_GT(least, -3);
      EXPECT_LT(most, 3);
      white_left += image_[0] > 1 && image_[223] < -1 ? 1 : 0;
      white_right += image_[0] < -1 && image_[223] > 1 ? 1 : 0;
    }
  }
  EXPECT_GT(white_left, 5);
  EXPECT_GT(white_right, 5);
}

TEST_F(ImageNetTest, PngFilesShowTheSameWhateverTheyAreCalled) {
  constexpr ImageSize kSize{.height = 512, .width = 512};
  std::vector<uint8_t> pixels;
  for (int i = 0; i < 512 * 512; ++i) pixels.insert(pixels.end(), 3, i % 512 < 170 ? 255 : 0);
  folder_.Write("val/n2/e.png", EncodePng(pixels, kSize));
  folder_.Write("val/n2/f.JPEG", EncodePng(pixels, kSize));
  const auto imagenet = OpenImageNet(folder_.path());
  ASSERT_TRUE(imagenet.ok()) << imagenet.status();
  ASSERT_EQ((*imagenet)->size(Split::kTest), 3);
  (*imagenet)->Get(Split::kTest, 0, image_);
  for (int64_t index : {1, 2}) {
    std::vector<float> png(image_.size());
    EXPECT_EQ((*imagenet)->Get(Split::kTest, index, png), 1);
    double difference = 0;
    for (size_t i = 0; i < png.size(); ++i) difference += std::abs(png[i] - image_[i]);
    EXPECT_LT(difference / static_cast<double>(png.size()), 0.02);
  }
}

TEST_F(ImageNetTest, WhatCannotBeReadIsGrey) {
  folder_.Write("val/n2/e.jpg", {1, 2, 3});
  folder_.Write("val/n2/f.jpg", {});
  const auto imagenet = OpenImageNet(folder_.path());
  ASSERT_TRUE(imagenet.ok());
  std::filesystem::remove(folder_.Path("val/n2/d.JPEG"));
  for (int64_t index = 0; index < 3; ++index) {
    image_[5] = 1;
    EXPECT_EQ((*imagenet)->Get(Split::kTest, index, image_), 1);
    EXPECT_EQ(image_, std::vector<float>(image_.size())) << index;
  }
}

TEST_F(ImageNetTest, AFolderOfAnotherFormIsRefused) {
  folder_.Write("val/n3/d.JPEG", {});
  EXPECT_THAT(Refusal(), HasSubstr(folder_.Path("val/n3") + ": no such class in train"));
  std::filesystem::remove_all(folder_.Path("val"));
  EXPECT_THAT(Refusal(), HasSubstr(folder_.Path("val")));
  folder_.Write("val/d.JPEG", {});  // as it is before it is sorted into classes
  EXPECT_THAT(Refusal(),
              HasSubstr(folder_.Path("val") + ": 1 image outside the class directories"));
  std::filesystem::remove_all(folder_.Path("train/n10"));
  EXPECT_THAT(Refusal(), HasSubstr("class directories must be at least 2, got 1"));
  std::filesystem::remove_all(folder_.Path("train"));
  EXPECT_EQ(OpenImageNet(folder_.path()).status().code(), absl::StatusCode::kNotFound);
}

}  // namespace
}  // namespace grapevine::dataset
