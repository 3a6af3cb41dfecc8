#include "worker/script/exchange_plan.h"

#include <algorithm>
#include <cmath>

#include "fmt/format.h"

namespace grapevine::script {
namespace {

// Shares of the time of the script's steps.
constexpr double kCostShare = 0.15;
constexpr double kWaitShare = 0.1;    // a part of kCostShare
constexpr double kFixedShare = 0.05;  // for the cost of a part that does not shrink with it
constexpr double kRareShare = 0.05;   // for hand-overs between exchanges that are set to be rare
constexpr double kAloneShare = 0.01;  // for those of a member that does not exchange
// Of the time until the next hand-over. The rest allows for steps that are shorter than usual.
constexpr double kHoldShare = 0.75;
// Parts may take the lower share, or up to the higher one if they are then averaged so many steps
// apart. Beyond that, the loss rises twice as fast with those steps.
constexpr double kLeastPartShare = 0.1, kMostPartShare = 0.2, kGoodStepsApart = 4;
// With smaller or more frequent parts, their messages and calls would cost as much as their copies.
constexpr double kLeastPart = 1 << 20;  // elements
constexpr double kLeastPartSeconds = 0.02;
constexpr double kMergeShare = 0.6;  // of the time between two parts, at most
constexpr int kMostExchanges = 8;

// The part of this process's processor time that training loses.
double Contention(const ExchangeCosts& costs) {
  return std::clamp((0.5 - costs.idle_cores) / 0.3, 0.0, 1.0);
}

int64_t StepsFor(double cost, double share, double step) {
  if (step <= 0) return 1;
  return static_cast<int64_t>(std::clamp(std::ceil(cost / (share * step)), 1.0, 1e6));
}

double HandOverCost(const ExchangeCosts& costs) {
  return costs.copy + Contention(costs) * costs.merge_cpu;
}

double ExchangeCost(const ExchangeCosts& costs) { return Contention(costs) * costs.exchange_cpu; }

// The fewest steps between hand-overs that are affordable, if an exchange follows each.
int64_t AffordablePeriod(const ExchangeCosts& costs) {
  const double hand_over = HandOverCost(costs);
  const int64_t steps = StepsFor(hand_over + ExchangeCost(costs), kCostShare, costs.step);
  if (costs.exchange <= 0) return steps;
  // Exchanges that run back to back cost the same, however many hand-overs there are.
  const double left = kCostShare - Contention(costs) * costs.exchange_cpu / costs.exchange;
  return left > 0 ? std::min(steps, StepsFor(hand_over, left, costs.step)) : steps;
}

// The steps between hand-overs if exchanges are set to be `every` steps apart. Peers begin theirs
// at other times, and a change is worth less the later it arrives.
int64_t PeriodWithin(int64_t every, const ExchangeCosts& costs) {
  const int64_t least = StepsFor(costs.copy + costs.merge, kRareShare, costs.step);
  return every / std::max<int64_t>(1, every / least);
}

// How many exchanges each member may begin or ask for in each step; perhaps none. For each of them,
// it takes part in about one more that another member wants.
int AffordableExchanges(const ExchangeCosts& costs) {
  const double left = kCostShare * costs.step - HandOverCost(costs);
  if (left < 0) return 0;
  if (ExchangeCost(costs) == 0) return costs.exchange > 0 ? kMostExchanges : 1;
  return static_cast<int>(std::clamp<double>(left / (2 * ExchangeCost(costs)), 0, kMostExchanges));
}

// nullopt if the whole model is affordable as often as a part.
std::optional<ExchangePlan> PlanParts(const ExchangeCosts& costs) {
  const double most_parts = static_cast<double>(costs.elements) / kLeastPart;
  if (costs.step <= 0 || most_parts < 2) return std::nullopt;
  const double cost = (HandOverCost(costs) + Contention(costs) * costs.model_cpu) / costs.step;
  const double affordable = cost <= kCostShare ? 1
                                               : std::clamp(kGoodStepsApart, cost / kMostPartShare,
                                                            cost / kLeastPartShare);
  const double apart = std::max(affordable, costs.merge / kMergeShare / costs.step);
  const int64_t every =
      std::max({StepsFor(costs.fixed_copy, kFixedShare, costs.step),
                StepsFor(kLeastPartSeconds, 1, costs.step), StepsFor(apart, 1, most_parts)});
  const double part = static_cast<double>(every) / apart;
  if (part >= 1) return std::nullopt;
  const double period = static_cast<double>(every) * costs.step;
  return ExchangePlan{.every = every,
                      .hold = kHoldShare * (period - part * costs.merge),
                      .step = period,
                      .exchanges = 1,
                      .asks = false,
                      .part = part};
}

std::string Seconds(double seconds) {
  return seconds < 1 ? fmt::format("{:.3g} ms", std::min(1000 * seconds, 999.0))
                     : fmt::format("{:.1f} s", seconds);
}

std::string Bottleneck(const ExchangeCosts& costs) {
  const double period = static_cast<double>(AffordablePeriod(costs)) * costs.step;
  const bool exchanges_limit = std::max(costs.exchange, costs.merge) >= period;
  if (exchanges_limit && costs.exchange >= std::max(costs.merge, 2 * costs.exchange_cpu)) {
    return fmt::format(
        "link: an exchange takes {}, and a step {}. Use a faster network, or train fewer "
        "parameters",
        Seconds(costs.exchange), Seconds(costs.step));
  }
  const double cpu = costs.merge_cpu + costs.exchange_cpu;
  if (exchanges_limit || Contention(costs) * cpu > costs.copy) {
    return fmt::format(
        "processor: an exchange needs {} of CPU time, and a step takes {}. Give each worker more "
        "cores than its script uses",
        Seconds(cpu), Seconds(costs.step));
  }
  return fmt::format(
      "copy: copying the weights to the sidecar and back blocks the script for {}, and a step "
      "takes {}. Train fewer parameters. On a GPU, leave enough memory free for a copy of them",
      Seconds(costs.copy), Seconds(costs.step));
}

}  // namespace

ExchangeSettings CombineSettings(ExchangeSettings job, int64_t script_every) {
  if (script_every > 0 && job.every.value_or(1) == 1) job.every = script_every;
  return job;
}

ExchangePlan PlanExchanges(const ExchangeCosts& costs, const ExchangeSettings& settings,
                           uint32_t members) {
  ExchangePlan plan{.step = costs.step * static_cast<double>(settings.every.value_or(1))};
  if (members < 2 || settings.per_step == 0) {
    plan.every =
        settings.every.value_or(StepsFor(costs.copy + costs.merge_cpu, kAloneShare, costs.step));
    return plan;
  }
  plan.every = settings.every ? PeriodWithin(*settings.every, costs) : AffordablePeriod(costs);
  plan.exchange_after = settings.every.value_or(0);
  if (!settings.every && !settings.per_step) {
    if (const auto parts = PlanParts(costs)) return *parts;
    // A second exchange for the same hand-overs gains less than more frequent hand-overs do.
    const int affordable = AffordableExchanges(costs);
    plan.exchanges = std::max(1, affordable);
    plan.asks = affordable > 0;
  }

  const double wait = std::min(kWaitShare * costs.step, kCostShare * costs.step - costs.copy);
  if (!settings.every && plan.every == 1 && costs.exchange > costs.step &&
      2 * costs.merge <= wait) {
    // Only for the merge, which brings the lookahead and all that has been averaged so far.
    plan.wait = wait;
    return plan;
  }
  if (costs.exchange > 0 && costs.merge + costs.exchange <= wait) plan.wait = wait;
  const double until = plan.wait > 0 ? wait : static_cast<double>(plan.every) * costs.step;
  plan.hold = std::max(0.0, kHoldShare * (until - costs.merge));
  return plan;
}

double LeastStepsApart(const ExchangeCosts& costs) {
  const double busy = costs.step > 0 ? std::max(costs.exchange, costs.merge) / costs.step : 0;
  return std::max(static_cast<double>(AffordablePeriod(costs)), busy);
}

std::string ExplainRareExchanges(const ExchangeCosts& costs, double steps, double late) {
  return fmt::format(
      "two exchanges of the same weight were measured to be {:.0f} steps apart, and the changes "
      "that they brought were about {:.1f} steps old, so the job may gain less from more "
      "workers. The bottleneck is the {}. Longer steps help too: a larger batch, or gradient "
      "accumulation. See RareExchanges in docs/troubleshooting.md",
      std::ceil(steps), late, Bottleneck(costs));
}

}  // namespace grapevine::script
