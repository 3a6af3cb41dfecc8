#include "operator/coordinator/job_rates.h"

namespace grapevine::coordinator {
namespace {

constexpr Duration kRateInterval = 1s;

}  // namespace

void Rates::Tick(bool just_taken_over, Time now) {
  if (noted_at_ && now - *noted_at_ < kRateInterval) return;
  noted_at_ = now;
  if (just_taken_over) exchanges_.Clear();
  exchanges_.Note(
      now, config_.averages_at_once ? aggregator_.averages() : aggregator_.exchanges_completed());
  if (const progress::Ledger* ledger = leasing_.ledger()) {
    samples_.Note(now, ledger->samples_done());
    loss_.Note(aggregator_.Loss(), config_.guessing_loss, ledger->samples_done());
  }
}

void Rates::Fill(Snapshot& snapshot) const {
  snapshot.samples_per_second = samples_.PerSecond().value_or(0);
  snapshot.guessing_for = loss_.guessing_for();
}

void Rates::Fill(JobStats& stats) const {
  stats.exchanges_per_second = exchanges_.PerSecond();
  stats.samples_per_second = samples_.PerSecond();
  if (const double rate = stats.samples_per_second.value_or(0); rate > 0) {
    stats.remaining_seconds = static_cast<double>(stats.samples_total - stats.samples) / rate;
  }
}

}  // namespace grapevine::coordinator
