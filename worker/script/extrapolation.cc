#include "worker/script/extrapolation.h"

#include <algorithm>
#include <cmath>

namespace grapevine::script {
namespace {

constexpr float kLookaheadSteps = 0.8f;  // with many members
constexpr double kMeanOverSteps = 8;
constexpr double kMostPredictedSteps = 4;
// Of a part's update. The next one may undo the prediction twice over, so more than 0.5 can grow.
constexpr double kMostPredictedShare = 0.4;

double Cosine(std::span<const float> a, std::span<const float> b) {
  double product = 0, a_sq = 0, b_sq = 0;
  for (size_t i = 0; i < a.size(); ++i) {
    product += double{a[i]} * b[i];
    a_sq += double{a[i]} * a[i];
    b_sq += double{b[i]} * b[i];
  }
  const double cosine = product / std::sqrt(a_sq * b_sq);
  return std::isfinite(cosine) ? cosine : 0;
}

}  // namespace

float LookaheadSteps(uint32_t members) {
  return kLookaheadSteps * (1 - 1 / static_cast<float>(std::max(members, 1u)));
}

void Extrapolation::Reset(int64_t steps, bool is_part) {
  steps_ = steps;
  is_part_ = is_part;
  prediction_ = 0;
  lookahead_.reset();
}

void Extrapolation::Predict(std::span<const float> before, std::span<const float> now,
                            double exchange_steps) {
  if (steps_ < 1) return;
  const auto steps = static_cast<double>(steps_);
  correlation_ += (Cosine(before, now) - correlation_) * std::min(1.0, steps / kMeanOverSteps);
  // With a correlation c, all later updates add up to c / (1 - c) times this one. Half of that is
  // used, since later gradients work against it.
  const double c = std::clamp(correlation_, 0.0, 0.99);
  const auto factor_for = [&](double ahead) {
    return static_cast<float>(std::min(c / (1 - c) / 2, ahead / steps));
  };
  lookahead_ = factor_for(1);
  prediction_ = factor_for(
      std::min(kMostPredictedSteps, is_part_ ? kMostPredictedShare * steps : exchange_steps));
}

float Extrapolation::Lookahead(float steps) const {
  return steps_ < 1 ? 0 : lookahead_.value_or(steps / static_cast<float>(steps_));
}

}  // namespace grapevine::script
