#pragma once

#include <array>
#include <cstddef>
#include <vector>

#include "worker/store/parameter_store.h"

namespace grapevine::store {

// Estimates how far the weights of a store have moved since its construction. It keeps a bounded
// number of samples, evenly spread over the model.
//
// Thread-compatible. Borrows the store, which must outlive it.
class Movement {
 public:
  explicit Movement(const ParameterStore& store);

  // The elements from one sample to the next.
  size_t stride() const { return stride_; }
  // The mean absolute change. It is the smaller one of the samples before and after the element,
  // since one of them may be of another tensor. 0 if a weight there is not finite.
  float Near(size_t element) const;

 private:
  using Sample = std::array<float, 64>;

  Sample Read(size_t index) const;
  float At(size_t index) const;

  const ParameterStore& store_;
  const size_t stride_;
  std::vector<Sample> samples_;
};

}  // namespace grapevine::store
