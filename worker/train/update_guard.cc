#include "worker/train/update_guard.h"

#include <algorithm>
#include <array>
#include <cmath>

#include "api/health_rules.h"

namespace grapevine::train {
namespace {

double MedianOf(const std::deque<UpdateScale>& updates, double UpdateScale::* field) {
  std::array<double, api::kMostInMedian> values{};
  const auto end = std::ranges::transform(updates, values.begin(), field).out;
  const auto middle = values.begin() + updates.size() / 2;
  std::nth_element(values.begin(), middle, end);
  return *middle;
}

}  // namespace

bool UpdateGuard::IsEdit(const Update& update) {
  return update.length > api::kEditOverSteps * update.of_steps &&
         update.length <= api::kEditOverWeights * update.weights;
}

void UpdateGuard::Restart() {
  restarted_ = true;
  recent_.clear();
  counts_.median_size = 0;
  counts_.scale = {};
}

UpdateGuard::Verdict UpdateGuard::Judge(const Update& update) {
  if (!std::isfinite(update.length)) {
    counts_.healthy_in_a_row = 0;
    return Verdict::kNotFinite;
  }
  if (!std::isfinite(update.rate) || update.rate <= 0) return Verdict::kAccepted;
  counts_.largest_ratio = std::max(counts_.largest_ratio, RatioOf(update));
  if (!IsHealthy(update)) {
    counts_.large_ratio = RatioOf(update);
    counts_.healthy_in_a_row = 0;
    if (settings_.rejects) {
      ++counts_.rejected;
      return Verdict::kRejected;
    }
    ++counts_.accepted_large;
  } else {
    ++counts_.healthy;
    ++counts_.healthy_in_a_row;
  }
  if (update.length > update.without_signal) Remember(update);  // in 16 bits, many round to 0
  return Verdict::kAccepted;
}

UpdateScale UpdateGuard::Scale() const {
  return counts_.scale.size > 0 || restarted_ ? counts_.scale : settings_.peers;
}

double UpdateGuard::RatioOf(const Update& update) const {
  return Scale().size > 0 && update.rate > 0 ? update.length / update.rate / Scale().size : 0;
}

bool UpdateGuard::IsHealthy(const Update& update) const {
  return std::isfinite(update.length) &&
         (RatioOf(update) <= api::kOverMedianSize ||
          update.length <= api::kOverMedianLength * Scale().length ||
          update.length <= update.harmless || IsEdit(update));
}

void UpdateGuard::Remember(const Update& update) {
  if (recent_.size() == api::kMostInMedian) recent_.pop_front();
  recent_.push_back({.length = update.length, .size = update.length / update.rate});
  if (recent_.size() < api::kLeastInMedian) return;
  counts_.median_size = MedianOf(recent_, &UpdateScale::size);
  // A worker that joins late has not seen the job's highest median. If its peers' scale is far
  // above its own median, it comes from that.
  if (least_size_ == 0 && settings_.peers.size > 2 * counts_.median_size) {
    least_size_ = settings_.peers.size;
  }
  least_size_ =
      std::max(least_size_, counts_.median_size * api::kOverHighestMedian / api::kOverMedianSize);
  counts_.scale = {.length = MedianOf(recent_, &UpdateScale::length),
                   .size = std::max(counts_.median_size, least_size_)};
}

}  // namespace grapevine::train
