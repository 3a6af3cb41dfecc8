#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

#include "base/check.h"

// Holds gradients between the Backward that makes them and the one that reads them, for all
// backends that have their own kind of memory. A Buffer can be moved, has a size() in elements, and
// is empty() by default and after it was moved from.
namespace grapevine::backend {

// Reuses the buffers of gradients, which live only briefly. Take picks the smallest size that
// suffices, and of these the buffer given back last, which is still in the cache. With Reserve, it
// allocates nothing while a network of ordinary shape trains.
//
// Thread-compatible.
template <typename Buffer>
class GradientPool {
 public:
  using Allocate = std::function<Buffer(size_t size)>;

  explicit GradientPool(Allocate allocate) : allocate_(std::move(allocate)) {}

  void Reserve(size_t size) {
    const auto fits = [&](const Buffer& buffer) { return buffer.size() == size; };
    while (std::count_if(free_.begin(), free_.end(), fits) < kAtOnce) {
      free_.push_back(allocate_(size));
    }
  }

  Buffer Take(size_t size) {
    auto best = free_.end();
    for (auto it = free_.begin(); it != free_.end(); ++it) {
      if (it->size() >= size && (best == free_.end() || it->size() <= best->size())) best = it;
    }
    if (best == free_.end()) return allocate_(size);
    Buffer buffer = std::move(*best);
    free_.erase(best);
    return buffer;
  }

  void Give(Buffer buffer) {
    if (!buffer.empty()) free_.push_back(std::move(buffer));
  }

 private:
  static constexpr int kAtOnce = 4;  // gradients alive in a chain of residual blocks

  const Allocate allocate_;
  std::vector<Buffer> free_;
};

// The gradients of one tensor, one from each of its at most two consumers. Thread-compatible.
template <typename Buffer>
class ConsumerGradients {
 public:
  // Returns the consumer's number, for Give.
  int AddConsumer() {
    GRAPEVINE_CHECK(consumers_ < 2);
    return consumers_++;
  }

  int consumers() const { return consumers_; }

  // Returns the consumer's previous gradient if nobody took it.
  Buffer Give(int consumer, Buffer gradient) {
    return std::exchange(gradients_[consumer], std::move(gradient));
  }

  // For the producer: the gradients of all consumers; the second is empty if there is only one.
  std::array<Buffer, 2> Take() {
    GRAPEVINE_CHECK(!gradients_[0].empty() && (consumers_ < 2 || !gradients_[1].empty()));
    return std::exchange(gradients_, std::array<Buffer, 2>());
  }

 private:
  int consumers_ = 0;
  std::array<Buffer, 2> gradients_;
};

}  // namespace grapevine::backend
