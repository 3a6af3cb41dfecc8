#include "worker/script/merge.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <limits>

#include "base/mutex.h"
#include "worker/train/finite.h"
#include "worker/wire/kernel.h"

namespace grapevine::script {
namespace {

constexpr size_t kLanes = 32;  // separate sums, so that the loop becomes vector instructions

// Returns the squares of the norms.
GRAPEVINE_CLONED UpdateNorms SumSquares(const float* p, const float* b, size_t elements) {
  std::array<float, kLanes> update{}, weights{};
  const size_t whole = elements / kLanes * kLanes;
  for (size_t i = 0; i < whole; i += kLanes) {
    for (size_t lane = 0; lane < kLanes; ++lane) {
      const float change = p[i + lane] - b[i + lane];
      update[lane] += change * change;
      weights[lane] += b[i + lane] * b[i + lane];
    }
  }
  UpdateNorms sums;
  for (size_t i = whole; i < elements; ++i) {
    sums.update += (p[i] - b[i]) * (p[i] - b[i]);
    sums.weights += b[i] * b[i];
  }
  for (size_t lane = 0; lane < kLanes; ++lane) {
    sums.update += update[lane];
    sums.weights += weights[lane];
  }
  return sums;
}

// In this order, weights that no exchange has changed become exactly those of the script.
GRAPEVINE_CLONED void AddDifference(float* __restrict x, const float* __restrict p,
                                    const float* __restrict b, size_t elements) {
  for (size_t i = 0; i < elements; ++i) x[i] = (x[i] - b[i]) + p[i];
}

GRAPEVINE_CLONED void AddAndKeep(float* __restrict x, const float* __restrict p,
                                 float* __restrict b, size_t elements) {
  for (size_t i = 0; i < elements; ++i) {
    x[i] = (x[i] - b[i]) + p[i];
    b[i] = p[i];
  }
}

// `p` is only written, so some processors do not prefetch it. That would double the time.
GRAPEVINE_CLONED void SubtractAndKeep(const float* __restrict x, float* __restrict p,
                                      float* __restrict b, size_t elements) {
  using wire::Floats;
  constexpr size_t kAhead = 256;  // elements
  size_t i = 0;
  for (; i + kAhead < elements; i += sizeof(Floats) / sizeof(float)) {
    __builtin_prefetch(p + i + kAhead);
    Floats weights, base;
    std::memcpy(&weights, x + i, sizeof weights);
    std::memcpy(&base, b + i, sizeof base);
    const Floats change = weights - base;
    std::memcpy(p + i, &change, sizeof change);
    std::memcpy(b + i, &weights, sizeof weights);
  }
  for (; i < elements; ++i) {
    p[i] = x[i] - b[i];
    b[i] = x[i];
  }
}

}  // namespace

UpdateNorms MeasureUpdate(store::HostStore& store, std::span<const float> buffer, size_t trained,
                          const Part& part) {
  Mutex mutex;
  UpdateNorms total;
  const auto measure = [&](size_t offset, std::span<float>, std::span<float> base) {
    const std::span<const float> own = buffer.subspan(offset, base.size());
    const size_t parameters = std::min(own.size(), trained - std::min(trained, offset));
    UpdateNorms sums = SumSquares(own.data(), base.data(), parameters);
    // A finite sum has only finite terms. One that is not may just have overflowed.
    const bool summed = std::isfinite(sums.update);
    if (!summed) sums.update = std::numeric_limits<float>::max();
    if (!train::AllFinite(own.subspan(summed ? parameters : 0))) {
      sums.update = std::numeric_limits<double>::quiet_NaN();
    }
    MutexLock lock(mutex);
    total.update += sums.update;
    total.weights += sums.weights;
  };
  part ? store.ApplyInParallel(*part, measure) : store.ApplyInParallel(measure);
  return {.update = std::sqrt(total.update), .weights = std::sqrt(total.weights)};
}

void AddUpdate(store::HostStore& store, std::span<const float> buffer) {
  store.ApplyInParallel([buffer](size_t offset, std::span<float> weights, std::span<float> base) {
    AddDifference(weights.data(), buffer.data() + offset, base.data(), weights.size());
  });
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
      b[i] = x[i] + lookahead * LastingUpdate(p[i], b[i]);
      p[i] = b[i] - p[i];
    }
    for (size_t i = ahead; i < elements; ++i) {
      b[i] = x[i];
      p[i] = x[i] - p[i];
    }
  });
}

void AddUpdateOf(const Chunks& chunks, store::HostStore& store, std::span<const float> buffer) {
  store.ApplyInParallel(
      chunks, [buffer](size_t offset, std::span<float> weights, std::span<float> base) {
        AddAndKeep(weights.data(), buffer.data() + offset, base.data(), weights.size());
      });
}

void WriteChangesOf(const Chunks& chunks, store::HostStore& store, std::span<float> buffer) {
  store.ApplyInParallel(
      chunks, [buffer](size_t offset, std::span<float> weights, std::span<float> base) {
        SubtractAndKeep(weights.data(), buffer.data() + offset, base.data(), weights.size());
      });
}

void WriteWeights(store::HostStore& store, std::span<float> buffer) {
  store.ApplyInParallel([buffer](size_t offset, std::span<float> weights, std::span<float> base) {
    std::ranges::copy(weights, buffer.subspan(offset).begin());
    std::ranges::copy(weights, base.begin());
  });
}

}  // namespace grapevine::script
