#pragma once

#include <cstddef>

namespace grapevine::backend {

// Samples, channels, height, width. A matrix has height and width 1.
struct Shape {
  int n = 0, c = 0, h = 1, w = 1;
  size_t size() const { return static_cast<size_t>(n) * c * h * w; }
  bool operator==(const Shape&) const = default;
};

}  // namespace grapevine::backend
