#pragma once

#include <deque>

#include "operator/coordinator/curves.h"
#include "operator/coordinator/job_leasing.h"
#include "operator/coordinator/stats_aggregator.h"

namespace grapevine::coordinator {

// Collects a job's curves, and sends their points to one worker that writes them beside the
// checkpoints. The coordinator itself may have no volume. Thread-compatible.
class JobCurves {
 public:
  JobCurves(const JobConfig& config, Registrants& registrants, const Leasing& leasing,
            const StatsAggregator& aggregator)
      : config_(config), registrants_(registrants), leasing_(leasing), aggregator_(aggregator) {}

  void OnReport(Registrant& registrant, const topology::v1::Report& report);
  void OnEvaluation(const Evaluation& evaluation);         // of a built-in model, while it trains
  void OnResult(const std::optional<Evaluation>& result);  // may be repeated
  // The job starts from the seed or a checkpoint. REQUIRES: `leasing` has been set back.
  void OnStart();

  // Sends the points that all members have passed, or all points if `training` is over.
  void Send(bool training);

  void Fill(JobStats& stats) const { stats.curves = curves_.drawn(); }

 private:
  int64_t Step() const;
  int64_t FirstOpenStep() const;
  Registrant* Writer();

  const JobConfig& config_;
  Registrants& registrants_;
  const Leasing& leasing_;
  const StatsAggregator& aggregator_;
  Curves curves_;
  std::deque<topology::v1::Point> unsent_;
  int64_t sampled_step_ = 0;    // at which the loss of a built-in model was last taken
  int64_t script_step_ = 0;     // the highest one that was reported since the last start
  bool began_at_zero_ = false;  // that start
  MemberId writer_ = 0;         // of the last points
  bool restarts_ = false;       // see topology::v1::WriteCurves
};

}  // namespace grapevine::coordinator
