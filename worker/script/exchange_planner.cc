#include "worker/script/exchange_planner.h"

#include <algorithm>
#include <utility>

#include "fmt/format.h"

namespace grapevine::script {
namespace {

// A window has at least this time, these steps and exchanges of so much of the model.
constexpr Duration kWindowTime = 5s;
constexpr int64_t kWindowSteps = 20;
constexpr double kWindowModels = 0.25;
// After this time and these steps it ends with fewer exchanges too.
constexpr Duration kLongWindowTime = 60s;
constexpr int64_t kLongWindowSteps = 100;
// If a part costs more than so many times its share, the rest is a cost of each hand-over. Counting
// it for the part would make each smaller part raise the estimate for the model.
constexpr double kMostOverShare = 3;

}  // namespace

double RecentMedian::Add(double value) {
  values_[added_++ % values_.size()] = value;
  auto sorted = values_;
  const size_t count = std::min(added_, sorted.size());
  std::sort(sorted.begin(), sorted.begin() + static_cast<ptrdiff_t>(count));
  return sorted[(count - 1) / 2];
}

void ExchangePlanner::NoteSteps(int64_t steps, double seconds) {
  costs_.step = seconds;
  if (window_) window_->steps += steps;
}

void ExchangePlanner::NoteCopy(double seconds, double share) {
  if (share == 0) return;
  if (share == 1) {
    whole_copy_ = seconds;
  } else if (whole_copy_ > 0) {
    const double fixed = std::max(0.0, seconds - kMostOverShare * share * whole_copy_);
    const double median = fixed_copy_.Add(fixed);
    // It never falls, since the larger parts that follow from it would hide it.
    if (fixed_copy_.is_full()) costs_.fixed_copy = std::max(costs_.fixed_copy, median);
    seconds -= fixed;
  }
  costs_.copy = copy_.Add(seconds / share);
}

void ExchangePlanner::NoteMerge(double seconds, double cpu_seconds, double share) {
  if (share == 0) return;
  costs_.merge = merge_.Add(seconds / share);
  costs_.merge_cpu = merge_cpu_.Add(cpu_seconds / share);
}

void ExchangePlanner::NoteExchange(double seconds, double cpu_seconds, double share) {
  costs_.exchange = exchange_.Add(seconds);
  costs_.exchange_cpu = exchange_cpu_.Add(cpu_seconds);
  // The median may still be that of a slower encoding.
  costs_.model_cpu = std::min(model_cpu_.Add(cpu_seconds / share), cpu_seconds / share);
  costs_.exchanged = share_.Add(share);
  latest_model_seconds_ = seconds / share;
  if (window_) window_->models += share;
}

double ExchangePlanner::ExchangeSteps(const ExchangePlan& plan) const {
  if (costs_.step <= 0 || settings_.every > 1 || settings_.per_step == 0) return 0;
  const double by_parts = plan.part < 1 ? static_cast<double>(plan.every) / plan.part : 0;
  return std::max(by_parts, costs_.exchange / costs_.exchanged / costs_.step);
}

void ExchangePlanner::NoteHandOver(Time now, uint32_t members) {
  if (members < 2 || settings_.every || settings_.per_step == 0 || !warning_.empty()) {
    were_rare_ = false;
    return window_.reset();
  }
  if (window_) {
    ++window_->hand_overs;
    const Duration time = now - window_->since;
    const bool has_few = window_->models < kWindowModels;
    if (time < (has_few ? kLongWindowTime : kWindowTime) ||
        window_->steps < (has_few ? kLongWindowSteps : kWindowSteps)) {
      return;
    }
    if (window_->models == 0) {
      if (ToSeconds(time) < 3 * latest_model_seconds_) return;  // it may be waiting for its turn
      warning_ = fmt::format(
          "a worker has completed no exchange in {} steps and {:.0f} s. Workers that do not "
          "exchange train separate models, whose average can be worse than each of them. Either "
          "the workers cannot reach each other, or the model is too large for their links and "
          "cores",
          window_->steps, ToSeconds(time));
      return;
    }
    const double apart = static_cast<double>(window_->steps) /
                         std::min(window_->models, static_cast<double>(window_->hand_overs));
    ExchangeCosts of_whole_model = costs_;
    // The median may still be that of the exchanges in Float32 that have measured the links.
    of_whole_model.exchange = std::min(costs_.exchange / costs_.exchanged, latest_model_seconds_);
    of_whole_model.exchange_cpu = costs_.model_cpu;
    // If the costs would allow far more exchanges, this worker only has slower neighbours.
    const bool rare = apart > kRareSteps && LeastStepsApart(of_whole_model) > kRareSteps / 2;
    if (std::exchange(were_rare_, rare) && rare) {
      const double period =
          static_cast<double>(window_->steps) / static_cast<double>(window_->hand_overs);
      const double late = (Plan(members).part < 1 ? 1.5 : 1) * period + chunk_delay_ / costs_.step;
      warning_ = ExplainRareExchanges(of_whole_model, apart, late);
    }
  }
  window_ = Window{.since = now};
}

}  // namespace grapevine::script
