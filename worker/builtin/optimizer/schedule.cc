#include "worker/builtin/optimizer/schedule.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace grapevine::optimizer {
namespace {

constexpr double kFirstWarmup = 0.1;
constexpr double kStepsRemembered = 100;  // of which exchanges are counted
constexpr uint64_t kMostInAStep = 4;      // exchanges also go on while a member pauses

}  // namespace

double Schedule::Scaled() const {
  const auto& [with_exchanges, without] = options_.scaling;
  return std::pow(followed_, std::lerp(without, with_exchanges, exchanges_per_step_));
}

double Schedule::NextRate(double epochs, int members, uint64_t exchanges) {
  const uint64_t made = std::min(exchanges - std::exchange(exchanges_, exchanges), kMostInAStep);
  if (steps_ > 0) exchanges_per_step_ += (static_cast<double>(made) - exchanges_per_step_) / steps_;
  steps_ = std::min(steps_ + 1, kStepsRemembered);
  exchanges_per_step_ = std::min(exchanges_per_step_, 1.0);
  followed_ = std::min(followed_, static_cast<double>(members));
  double rate = options_.learning_rate * Scaled();
  followed_ *= std::exp2(1 / kStepsToDouble);
  if (epochs < options_.warmup_epochs) {
    const double done = std::max(0.0, epochs) / options_.warmup_epochs;
    rate *= kFirstWarmup + (1 - kFirstWarmup) * done;
  }
  for (double milestone : options_.milestones) {
    if (epochs >= milestone) rate *= options_.factor;
  }
  return rate;
}

}  // namespace grapevine::optimizer
