#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "absl/status/statusor.h"

namespace grapevine::dataset {

// What a file of CIFAR-10's Python version (cifar-10-batches-py) holds.
struct PickledImages {
  std::vector<uint8_t> labels;
  size_t pixels = 0;  // offset in the file of the first image's pixels; each image has `elements`
};

// Reads the pickle as a sequence of values, and takes the numbers after "labels" and the bytes
// after "data". Never looks up or calls anything that the pickle names. InvalidArgument for a
// pickle in another format, such as one that was saved again.
absl::StatusOr<PickledImages> ParseCifar10Pickle(std::span<const uint8_t> bytes, size_t elements);

}  // namespace grapevine::dataset
