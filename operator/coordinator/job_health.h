#pragma once

#include <map>
#include <string>
#include <string_view>

#include "operator/coordinator/health_log.h"
#include "operator/coordinator/job_config.h"
#include "operator/coordinator/job_stats.h"
#include "operator/coordinator/registrant.h"
#include "operator/coordinator/snapshot.h"
#include "operator/coordinator/update_monitor.h"

namespace grapevine::coordinator {

// True if the API server accepts `text` as the reason of a condition.
bool IsReason(const std::string& text);

// The problems of a job's workers: warnings, bad updates and stalls. A result of true says that
// something has changed. Thread-compatible.
class Health {
 public:
  explicit Health(const JobConfig& config) : config_(config) {}
  Health(const Health&) = delete;  // updates_ refers to log_

  const HealthLog& log() const { return log_; }

  void OnAdmitted(MemberId member) { updates_.Admit(member); }
  void OnDeparted(MemberId member);
  bool NoteWarning(MemberId id, const topology::v1::Warning& warning);
  // If the job loses progress by this start. `skipped`: see Saving. `samples`: done before it.
  void WarnOfLostProgress(const Registrant& first, membership::Start start,
                          const std::string& skipped, int64_t samples);
  void NoteFinalLoss(MemberId member, double loss);
  bool JudgeUpdates(const Registrant& member, const topology::v1::Report& report, Time now);
  bool JudgeStall(Registrant& member, const topology::v1::Report& report, Time now);

  void Fill(Snapshot& snapshot) const;
  void Fill(JobStats& stats) const;
  void Fill(topology::v1::Progress& progress) const;

 private:
  // One of the coordinator's own; it replaces any with that reason.
  void Warn(MemberId member, const std::string& reason, std::string_view message);

  const JobConfig& config_;
  HealthLog log_;
  UpdateMonitor updates_{log_};
  std::map<std::string, Snapshot::Warning> warnings_;  // by reason
};

}  // namespace grapevine::coordinator
