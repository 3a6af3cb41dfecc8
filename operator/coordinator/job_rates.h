#pragma once

#include <optional>

#include "operator/coordinator/job_leasing.h"
#include "operator/coordinator/loss_monitor.h"
#include "operator/coordinator/rate_window.h"
#include "operator/coordinator/stats_aggregator.h"

namespace grapevine::coordinator {

// Samples a job's totals each second, for its speed and for whether it learns. Thread-compatible.
class Rates {
 public:
  Rates(const JobConfig& config, const Leasing& leasing, const StatsAggregator& aggregator)
      : config_(config), leasing_(leasing), aggregator_(aggregator) {}

  // `just_taken_over`: members are reporting exchanges from the time of an earlier coordinator.
  void Tick(bool just_taken_over, Time now);
  void OnSetBack() { samples_.Clear(); }

  void Fill(Snapshot& snapshot) const;
  void Fill(JobStats& stats) const;  // REQUIRES: it has its samples

 private:
  const JobConfig& config_;
  const Leasing& leasing_;
  const StatsAggregator& aggregator_;
  RateWindow samples_;
  RateWindow exchanges_;
  LossMonitor loss_;
  std::optional<Time> noted_at_;
};

}  // namespace grapevine::coordinator
