#pragma once

#include <optional>
#include <set>

#include "operator/coordinator/job_record.h"
#include "operator/coordinator/registrant.h"
#include "operator/coordinator/stats_aggregator.h"

namespace grapevine::coordinator {

// Takes over the members of an earlier coordinator: see job_record.h. Thread-compatible.
class Takeover {
 public:
  // Adds the recorded members to `registrants`, as awaited ones.
  Takeover(Registrants& registrants, StatsAggregator& aggregator, const JobRecord& before,
           Time now);

  std::optional<Time> at() const { return at_; }         // nullopt for a new job
  bool record_is_old() const { return record_is_old_; }  // see Snapshot
  // Whether members that the record lacks may still register.
  bool IsRecent(Time now) const;

  // A worker of this job has a view of this epoch.
  void NoteEpoch(uint64_t epoch) { record_is_old_ |= epoch > recorded_epoch_ && at_; }
  // Adds a worker of this job as an awaited member if it was admitted after the record was written,
  // and has not left since. Returns true if so.
  bool AddIfUnrecorded(const topology::v1::Register& registration, Time now);
  void OnDeparted(MemberId member, Time now);
  void Tick(Time now);
  void Forgive(Duration pause);

 private:
  Registrant& Await(const JobRecord::Member& member, Time now);

  Registrants& registrants_;
  StatsAggregator& aggregator_;
  const Time made_at_;
  const uint64_t recorded_epoch_;
  std::optional<Time> at_;
  bool record_is_old_;
  std::set<MemberId> left_early_;  // while IsRecent
};

}  // namespace grapevine::coordinator
