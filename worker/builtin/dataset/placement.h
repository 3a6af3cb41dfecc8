#pragma once

#include <cstdint>

namespace grapevine::dataset {

// How augmentation moves an image: the new pixel at (y, x) is the old one at (y + down, x + right),
// or with `mirror` at (y + down, width - 1 - x + right). Pixels from outside are the mean.
struct Placement {
  int32_t index = 0;  // of the sample
  int16_t down = 0;
  int16_t right = 0;
  bool mirror = false;
};

}  // namespace grapevine::dataset
