#include "worker/script/merge.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <limits>

#include "worker/train/finite.h"
#include "worker/wire/kernel.h"

namespace grapevine::script {
namespace {

constexpr size_t kLanes = 32;  // separate sums, so that the loop becomes vector instructions

float FromBFloat16(int16_t bits) { return std::bit_cast<float>(int32_t{bits} << 16); }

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

}  // namespace

UpdateNorms MeasureUpdate(const ExactWeights& own, std::span<const float> script) {
  UpdateNorms sums = SumSquares(script.data(), own.base.data(), own.updates.size());
  // A finite sum has only finite terms. One that is not may just have overflowed.
  const bool summed = std::isfinite(sums.update);
  if (!summed) sums.update = std::numeric_limits<float>::max();
  if (!train::AllFinite(script.subspan(summed ? own.updates.size() : 0))) {
    sums.update = std::numeric_limits<double>::quiet_NaN();
  }
  return sums;
}

GRAPEVINE_CLONED void AddUpdate(const ExactWeights& own, std::span<const float> script) {
  float* __restrict const x = own.weights.data();
  float* __restrict const b = own.base.data();
  int16_t* __restrict const u = own.updates.data();
  const float* __restrict const p = script.data();
  for (size_t i = 0, trained = own.updates.size(); i < trained; ++i) {
    const auto bits = static_cast<int16_t>(std::bit_cast<int32_t>(p[i] - b[i]) >> 16);
    u[i] = static_cast<int16_t>(p[i] == 0 ? 0 : bits);
  }
  for (size_t i = 0; i < script.size(); ++i) {
    // In this order, weights that no exchange has changed become exactly those of the script.
    x[i] = (x[i] - b[i]) + p[i];
    b[i] = p[i];
  }
}

GRAPEVINE_CLONED void WriteChanges(const ExactWeights& own, float lookahead,
                                   std::span<float> changes) {
  ReadPredicted(own, lookahead, changes);
  float* __restrict const b = own.base.data();
  float* __restrict const p = changes.data();
  for (size_t i = 0; i < changes.size(); ++i) {
    const float next = p[i];
    p[i] = next - b[i];
    b[i] = next;
  }
}

GRAPEVINE_CLONED void ReadPredicted(const ExactWeights& own, float prediction,
                                    std::span<float> out) {
  const size_t ahead = prediction == 0 ? 0 : own.updates.size();
  const float* __restrict const x = own.weights.data();
  const int16_t* __restrict const u = own.updates.data();
  float* __restrict const z = out.data();
  for (size_t i = 0; i < ahead; ++i) z[i] = x[i] + prediction * FromBFloat16(u[i]);
  std::ranges::copy(own.weights.subspan(ahead), z + ahead);
}

float UpdateAt(const ExactWeights& own, size_t element) {
  return FromBFloat16(own.updates[element]);
}

}  // namespace grapevine::script
