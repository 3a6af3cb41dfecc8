#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "worker/builtin/dataset/dataset.h"

namespace grapevine::dataset {

// MNIST (LeCun et al., 1998) and sets in the same format: the four IDX files
// train-images-idx3-ubyte, train-labels-idx1-ubyte, t10k-images-idx3-ubyte and
// t10k-labels-idx1-ubyte, plain or with .gz, with any number of 28 x 28 images and labels 0 to 9.
// FindFiles says where they may be.
absl::StatusOr<std::unique_ptr<const Dataset>> OpenMnist(const std::string& folder);

}  // namespace grapevine::dataset
