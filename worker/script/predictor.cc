#include "worker/script/predictor.h"

#include <algorithm>
#include <cmath>

#include "worker/script/merge.h"

namespace grapevine::script {
namespace {

constexpr size_t kSampleSize = 4096;
constexpr double kMeanOver = 8;  // updates
constexpr double kMostSteps = 4;
// Covers the pause in which a member waits for its next partner.
constexpr int kUpdatesAfterAsked = 32;

}  // namespace

void Predictor::Predict(int64_t steps, double exchange_steps) {
  if (store_.TakeAskedForPrediction()) updates_left_ = kUpdatesAfterAsked;
  if (updates_left_ == 0 || steps < 1 || exchange_steps <= 1) return Clear();
  // The predictions must last until the next update: where only one side has one, it pushes the
  // models apart.
  constexpr uint32_t kCovered = store::HostStore::kPredictedChunks;
  const double until_next = store_.chunks() * static_cast<double>(steps) / exchange_steps;
  if (store_.chunks() > kCovered && 1.5 * until_next > kCovered) return Clear();
  --updates_left_;
  MeasureCorrelation();
  // With a correlation c, all later updates add up to c / (1 - c) times this one. Half of that is
  // used, since later gradients work against it.
  const double c = std::clamp(correlation_, 0.0, 0.99);
  const auto share_for = [&](double ahead) {
    return static_cast<float>(std::min(c / (1 - c) / 2, ahead / static_cast<double>(steps)));
  };
  lookahead_ = share_for(1);
  const float share = share_for(std::min(kMostSteps, exchange_steps));
  store_.SetPredictions([&](size_t offset, std::span<float> prediction,
                            std::span<const float> base) {
    const size_t trained = std::min(base.size(), buffer_.size() - std::min(buffer_.size(), offset));
    for (size_t i = 0; i < trained; ++i)
      prediction[i] = share * LastingUpdate(buffer_[offset + i], base[i]);
    std::ranges::fill(prediction.subspan(trained), 0.0f);
  });
}

void Predictor::Clear() {
  if (lookahead_) store_.ClearPredictions();
  lookahead_.reset();
}

void Predictor::MeasureCorrelation() {
  const size_t stride = buffer_.size() / kSampleSize | 1;  // odd, so that it meets all columns
  sample_.resize((buffer_.size() + stride - 1) / stride);
  double product = 0, before_sq = 0, now_sq = 0;
  size_t next = 0;
  store_.Apply([&](size_t offset, std::span<float>, std::span<float> base) {
    for (; next < sample_.size() && next * stride < offset + base.size(); ++next) {
      const double before = sample_[next];
      sample_[next] = LastingUpdate(buffer_[next * stride], base[next * stride - offset]);
      const double now = sample_[next];
      product += before * now;
      before_sq += before * before;
      now_sq += now * now;
    }
  });
  const double cosine = product / std::sqrt(before_sq * now_sq);
  correlation_ += ((std::isfinite(cosine) ? cosine : 0) - correlation_) / kMeanOver;
}

}  // namespace grapevine::script
