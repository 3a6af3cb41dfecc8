#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace grapevine::dataset {

// The shape of one sample: a dense image, channel by channel, row by row.
struct Shape {
  int32_t channels = 0;
  int32_t height = 0;
  int32_t width = 0;

  size_t elements() const { return static_cast<size_t>(channels) * height * width; }
  bool operator==(const Shape&) const = default;
};

enum class Split { kTrain, kTest };

// Tells a user about samples that are missing or cannot be read.
struct Warning {
  std::string reason;  // CamelCase, like the reason of an event
  std::string message;
};

class ImageTable;

// Labelled images for classification, held as bytes, read or made on demand. An index means the
// same sample on every machine; permutation.h decides the order of the indices.
//
// Thread-safe.
class Dataset {
 public:
  virtual ~Dataset() = default;

  virtual const Shape& shape() const = 0;
  virtual int32_t classes() const = 0;
  virtual int64_t size(Split split) const = 0;

  // Writes sample `index` of the split, normalised (about zero mean and unit variance over the
  // training set), to `image` of shape().elements() floats and returns its label in [0, classes()).
  virtual int32_t Get(Split split, int64_t index, std::span<float> image) const = 0;

  // A training sample as training sees it in one epoch: Get(kTrain, ...) with the dataset's
  // usual random augmentation, if it has one. Depends only on the arguments.
  virtual int32_t GetAugmented(uint64_t seed, int64_t epoch, int64_t index,
                               std::span<float> image) const;

  // InternalError, with the reason, while many samples in a row cannot be read: the files are gone.
  // A single one is only replaced by a grey image.
  virtual absl::Status Readable() const { return absl::OkStatus(); }

  // All warnings so far.
  virtual std::vector<Warning> Warnings() const { return {}; }

  // This data set if it is held as bytes, for callers that make the samples themselves; else null.
  virtual const ImageTable* table() const { return nullptr; }
};

// What to open. Only `synthetic` uses the last three.
struct Source {
  std::string name;  // digits | mnist | cifar10 | imagenet | synthetic
  std::string path;  // folder with the files of mnist, cifar10 or imagenet
  Shape shape = {1, 8, 8};
  int32_t classes = 10;
  int64_t samples = 10'000;  // in the training set
};

// NotFound if a file is missing. InvalidArgument if a file is wrong (the message names it, what was
// found and what is allowed) or the name is unknown.
absl::StatusOr<std::unique_ptr<const Dataset>> Open(const Source& source);

}  // namespace grapevine::dataset
