#pragma once

#include <cstddef>
#include <span>
#include <vector>

namespace grapevine::store {

// Memory of the calling thread, valid until its next call with the same `User`.
template <typename User>
std::span<float> Scratch(size_t elements) {
  thread_local std::vector<float> values;
  if (values.size() < elements) values.resize(elements);
  return std::span(values).first(elements);
}

}  // namespace grapevine::store
