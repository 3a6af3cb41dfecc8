#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <vector>

namespace grapevine::coordinator {

// Counts values in buckets with fixed bounds, for a metric. Thread-compatible.
class Histogram {
 public:
  // REQUIRES: `bounds` ascend and outlive the histogram.
  explicit Histogram(std::span<const double> bounds)
      : bounds_(bounds), counts_(bounds.size() + 1) {}

  void Add(double value) {
    ++counts_[static_cast<size_t>(std::ranges::lower_bound(bounds_, value) - bounds_.begin())];
    sum_ += value;
  }

  std::span<const double> bounds() const { return bounds_; }
  // counts()[i] is the number of values above bounds()[i - 1] and up to bounds()[i]; the last one
  // counts the values above all bounds.
  std::span<const uint64_t> counts() const { return counts_; }
  double sum() const { return sum_; }

 private:
  std::span<const double> bounds_;
  std::vector<uint64_t> counts_;
  double sum_ = 0;
};

}  // namespace grapevine::coordinator
