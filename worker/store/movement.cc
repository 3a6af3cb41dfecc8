#include "worker/store/movement.h"

#include <algorithm>
#include <cmath>
#include <span>

#include "worker/wire/delta.h"

namespace grapevine::store {
namespace {

constexpr size_t kMostSamples = 1024;

}  // namespace

Movement::Movement(const ParameterStore& store)
    : store_(store),
      stride_((wire::DeltaBlocks(store.elements()) / kMostSamples + 1) * wire::kDeltaBlock) {
  while (samples_.size() * stride_ < store.elements()) samples_.push_back(Read(samples_.size()));
}

float Movement::Near(size_t element) const {
  const size_t before = element / stride_;
  return std::min(At(before), At(std::min(before + 1, samples_.size() - 1)));
}

Movement::Sample Movement::Read(size_t index) const {
  Sample sample{};
  const size_t offset = index * stride_, chunk = store_.grid().chunk_elements;
  const size_t count =
      std::min({sample.size(), chunk - offset % chunk, store_.elements() - offset});
  store_.Encode({.offset = offset, .elements = count}, api::Encoding::kFloat32,
                std::as_writable_bytes(std::span(sample).first(count)));
  return sample;
}

float Movement::At(size_t index) const {
  const Sample now = Read(index);
  float sum = 0;
  for (size_t i = 0; i < now.size(); ++i) sum += std::abs(now[i] - samples_[index][i]);
  return std::isfinite(sum) ? sum / static_cast<float>(now.size()) : 0;
}

}  // namespace grapevine::store
