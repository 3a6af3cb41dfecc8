#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/dataset/input_file.h"
#include "worker/builtin/dataset/placement.h"
#include "worker/builtin/dataset/unread_samples.h"

namespace grapevine::dataset {

// One split: where the bytes of each image are, its label, and the owners of the bytes.
struct ByteImages {
  struct Place {
    const Bytes* in;
    size_t offset;
  };
  std::vector<Place> pixels;
  std::vector<uint8_t> labels;
  std::vector<std::shared_ptr<const Bytes>> held;
};

// Images that follow each other in `pixels` after `header` bytes: `elements` bytes for each label.
ByteImages InOrder(std::shared_ptr<const Bytes> pixels, size_t header, size_t elements,
                   std::vector<uint8_t> labels);

struct TableOptions {
  Shape shape;
  int32_t classes = 10;
  // Mean and deviation of pixels / scale in each channel, as in the usual recipes.
  double scale = 255;
  std::vector<double> mean;
  std::vector<double> deviation;
  // Augmentation: shifts by up to this many pixels in each direction (filled with the mean), and
  // mirrors half of the images. 0: no augmentation.
  int32_t max_shift = 0;
};

// A data set that is held as bytes and converted to floats on demand. Memory: one byte per value,
// or none if the bytes are in a file. An image that cannot be read is replaced by a grey one, with
// a warning.
//
// Thread-safe.
class ImageTable final : public Dataset {
 public:
  // REQUIRES: pixels and a label below classes for each image; one mean and deviation a channel.
  ImageTable(TableOptions options, ByteImages train, ByteImages test);

  const Shape& shape() const override { return options_.shape; }
  int32_t classes() const override { return options_.classes; }
  int64_t size(Split split) const override {
    return static_cast<int64_t>(Images(split).labels.size());
  }
  int32_t Get(Split split, int64_t index, std::span<float> image) const override;
  int32_t GetAugmented(uint64_t seed, int64_t epoch, int64_t index,
                       std::span<float> image) const override;
  absl::Status Readable() const override { return unread_.Verdict(); }
  std::vector<Warning> Warnings() const override { return unread_.Warnings(); }
  const ImageTable* table() const override { return this; }

  // For callers that compute the values themselves: the placement that GetAugmented uses, the label
  // and the bytes of a sample, and for each channel value = byte * factor + offset.
  Placement Place(uint64_t seed, int64_t epoch, int64_t index) const;
  int32_t LabelOf(Split split, int64_t index) const { return Images(split).labels[index]; }
  // InvalidArgument when a file has been cut short or cannot be read any more. REQUIRES:
  // pixels.size() is shape().elements().
  absl::Status ReadPixels(Split split, int64_t index, std::span<uint8_t> pixels) const;
  std::span<const float> factor() const { return factor_; }
  std::span<const float> offset() const { return offset_; }

 private:
  void PixelsOrGrey(Split split, int64_t index, std::span<uint8_t> pixels) const;
  const ByteImages& Images(Split split) const { return split == Split::kTrain ? train_ : test_; }

  const TableOptions options_;
  const ByteImages train_;
  const ByteImages test_;
  std::vector<float> factor_;
  std::vector<float> offset_;
  mutable UnreadSamples unread_;
};

}  // namespace grapevine::dataset
