#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "worker/builtin/dataset/dataset.h"

namespace grapevine::dataset {

// ImageNet (Russakovsky et al., 2015) and data sets in the same format: JPEG and PNG files in
// folders, as picture_folders.h finds them. Samples are 3 x 224 x 224. In training: a random part
// of 8 to 100 % of the image, with a ratio of 3:4 to 4:3, mirrored half the time (Szegedy et al.,
// 2014). Otherwise: a square in the middle, 7/8 of the shorter side.
//
// A file is read when its sample is asked for. One that cannot be read or is not a picture becomes
// a grey image, and a warning is logged. Same errors as FindPictures.
absl::StatusOr<std::unique_ptr<const Dataset>> OpenImageNet(const std::string& folder);

}  // namespace grapevine::dataset
