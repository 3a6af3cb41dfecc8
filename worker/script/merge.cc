#include "worker/script/merge.h"

#include <algorithm>
#include <atomic>

#include "worker/train/finite.h"

namespace grapevine::script {

bool AddUpdate(store::HostStore& store, std::span<const float> buffer) {
  std::atomic<bool> finite = true;
  store.ApplyInParallel([&](size_t offset, std::span<float> weights, std::span<float> base) {
    const size_t elements = weights.size();
    if (!train::AllFinite(buffer.subspan(offset, elements))) finite = false;
    if (!finite) return;
    float* __restrict const x = weights.data();
    const float* __restrict const b = base.data();
    const float* __restrict const p = buffer.data() + offset;
    for (size_t i = 0; i < elements; ++i) x[i] += p[i] - b[i];
  });
  return finite;
}

void WriteChanges(store::HostStore& store, std::span<float> buffer, float lookahead,
                  size_t trained) {
  store.ApplyInParallel([=](size_t offset, std::span<float> weights, std::span<float> base) {
    const float* __restrict const x = weights.data();
    float* __restrict const b = base.data();
    float* __restrict const p = buffer.data() + offset;
    const size_t elements = weights.size();
    const size_t ahead = std::min(elements, trained - std::min(trained, offset));
    for (size_t i = 0; i < ahead; ++i) {
      b[i] = x[i] + lookahead * (p[i] - b[i]);
      p[i] = b[i] - p[i];
    }
    for (size_t i = ahead; i < elements; ++i) {
      b[i] = x[i];
      p[i] = x[i] - p[i];
    }
  });
}

void WriteWeights(store::HostStore& store, std::span<float> buffer) {
  store.ApplyInParallel([buffer](size_t offset, std::span<float> weights, std::span<float> base) {
    std::ranges::copy(weights, buffer.subspan(offset).begin());
    std::ranges::copy(weights, base.begin());
  });
}

}  // namespace grapevine::script
