#pragma once

#include <cstdint>

namespace grapevine::train {

struct Evaluation {
  double loss = 0;      // mean over the samples
  double accuracy = 0;  // a fraction
  int64_t samples = 0;
};

// Samples [first, end) of the test set.
struct Slice {
  int64_t first = 0;
  int64_t end = 0;
};

// The sums over all slices of the test set add up to those of the whole set.
struct SliceSums {
  double loss = 0;
  int64_t correct = 0;
};

}  // namespace grapevine::train
