#include "worker/builtin/optimizer/clip.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstddef>

namespace grapevine::optimizer {
namespace {

// Several sums, so that an addition need not wait for the one before; in double, since no square of
// a float overflows it.
constexpr size_t kLanes = 8;

double SquaredNorm(std::span<const float> values) {
  std::array<double, kLanes> sums{};
  const size_t whole = values.size() / kLanes * kLanes;
  for (size_t i = 0; i < whole; i += kLanes) {
    for (size_t lane = 0; lane < kLanes; ++lane) {
      const double value = values[i + lane];
      sums[lane] += value * value;
    }
  }
  double sum = 0;
  for (const double one : sums) sum += one;
  for (const float value : values.subspan(whole)) sum += double{value} * double{value};
  return sum;
}

void Shorten(std::span<float> gradient, double norm, double max_norm) {
  if (norm <= max_norm) return;
  const auto scale = static_cast<float>(max_norm / norm);
  for (float& value : gradient) value *= scale;
}

}  // namespace

double ClipToNorm(std::span<float> gradient, double max_norm) {
  const double norm = std::sqrt(SquaredNorm(gradient));
  Shorten(gradient, norm, max_norm);
  return norm;
}

double RelativeLimit::Clip(std::span<float> gradient, double learning_rate) {
  const double norm = std::sqrt(SquaredNorm(gradient));
  if (mean_ == 0) mean_ = norm;
  const double limit =
      learning_rate > 0 ? std::max(kOverMean * mean_, kHarmlessStep / learning_rate) : norm;
  Shorten(gradient, norm, limit);
  const double change = std::min(norm, limit) - mean_;
  mean_ += change / (change > 0 ? kRising : kFalling);
  return norm;
}

}  // namespace grapevine::optimizer
