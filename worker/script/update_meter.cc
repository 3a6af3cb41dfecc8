#include "worker/script/update_meter.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "api/health_rules.h"

namespace grapevine::script {
namespace {

// std::hypot would make the wheel require glibc 2.35.
double Norm(double a, double b) { return std::sqrt(a * a + b * b); }

}  // namespace

void Steps::Add(const Steps& later) {
  count += later.count;
  rate += later.rate;
  decay += later.decay;
  bound += later.bound;
  // As for uncorrelated steps. Too long an estimate would have an intended edit rejected.
  if (later.length) length = Norm(length.value_or(0), *later.length);
}

void UpdateMeter::Add(const Steps& steps) {
  Steps known = steps;
  // Without an estimate, any length may be that of the steps.
  if (!known.length && known.count > 0) known.length = std::numeric_limits<double>::infinity();
  for (Steps& each : unmerged_) each.Add(known);
  if (!step_guard_ || !steps.length) return;
  const train::Update estimate{.length = *steps.length,
                               .rate = steps.rate,
                               .harmless = std::max(steps.bound, harmless_size_ * steps.rate)};
  if (!step_guard_->IsHealthy(estimate)) large_.Add(steps);
  step_guard_->Judge(estimate);
}

void UpdateMeter::AcceptLargeSteps() {
  if (!has_large_steps()) return;
  harmless_size_ = std::max(harmless_size_, 2 * large_.length.value_or(0) / large_.rate);
}

UpdateMeter::Sum UpdateMeter::With(const Sum& before, const gossip::ModelPart& part,
                                   const UpdateNorms& norms) const {
  if (!part) return {norms, std::ranges::max(unmerged_, {}, &Steps::rate), unmerged_.size()};
  Sum sum{.norms = {.update = Norm(before.norms.update, norms.update),
                    .weights = Norm(before.norms.weights, norms.weights)},
          .steps = before.steps,
          .chunks = before.chunks + part->size()};
  for (const uint32_t chunk : *part) {
    if (unmerged_[chunk].rate > sum.steps.rate) sum.steps = unmerged_[chunk];
  }
  return sum;
}

train::Update UpdateMeter::Measure(const gossip::ModelPart& part, const UpdateNorms& norms) const {
  return ForWholeModel(With(sum_, part, norms));
}

train::Update UpdateMeter::MeasureAlone(const gossip::ModelPart& part,
                                        const UpdateNorms& norms) const {
  return ForWholeModel(With({}, part, norms));
}

train::Update UpdateMeter::ForWholeModel(Sum sum) const {
  const double to_whole = std::sqrt(static_cast<double>(unmerged_.size()) /
                                    static_cast<double>(std::max<size_t>(sum.chunks, 1)));
  sum.norms = {.update = to_whole * sum.norms.update, .weights = to_whole * sum.norms.weights};
  if (has_large_steps()) {
    // The usual update of n hand-overs may be only sqrt(n) times as long as that of one.
    sum.steps.rate = std::sqrt(large_.rate * sum.steps.rate);
    sum.steps.bound = large_.bound;
  }
  const double decay = sum.steps.decay * sum.norms.weights;
  return {.length = sum.norms.update,
          .rate = sum.steps.rate,
          .harmless = std::max(api::kHarmlessShare * sum.norms.weights, sum.steps.bound + decay),
          .without_signal = api::kOverDecay * decay,
          .of_steps = sum.steps.length.value_or(sum.norms.update),
          .weights = sum.norms.weights};
}

bool UpdateMeter::Take(const gossip::ModelPart& part, const UpdateNorms& norms) {
  sum_ = With(sum_, part, norms);
  if (part) {
    for (const uint32_t chunk : *part) unmerged_[chunk] = {};
    if (!step_guard_) step_guard_.emplace();
  } else {
    std::ranges::fill(unmerged_, Steps());
    large_ = {};
  }
  if (sum_.chunks < unmerged_.size()) return false;
  sum_ = {};
  return true;
}

}  // namespace grapevine::script
