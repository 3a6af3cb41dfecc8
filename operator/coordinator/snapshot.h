#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "api/exchange_spec.h"
#include "api/meeting.h"
#include "api/worker_health.h"
#include "operator/graph/graph.h"
#include "operator/membership/roster.h"

namespace grapevine::coordinator {

using api::MemberId;

// One registrant, as `decide` needs it.
struct RegistrantView {
  membership::Registrant rules;
  std::string pod_uid;
  std::string address;
  bool connected = false;
  bool settled = false;    // has reported since Finish that its model agrees with its neighbours'
  bool awaited = false;    // an earlier leader's member that has not come back yet
  bool suspect = false;    // see HealthLog::IsSuspect
  bool stalled = false;    // it makes no progress, so it is also suspect
  bool has_model = false;  // see topology::v1::Report
  bool saves_when_leaving = false;  // see topology::v1::Leave::can_save
  bool released = false;            // see Directives::release
  // Than a new worker does, since a script has unfrozen parameters.
  bool averages_other_tensors = false;
  Duration pause{};             // see StallDetector
  std::string described_pause;  // empty if it is short
  std::string transfer;  // the progress of a long copy, read or write, as text; empty for none
};

// A worker of another protocol. It is turned away, keeps what it has, and registers again each
// second.
struct MismatchedWorker {
  std::string pod_uid;
  uint32_t protocol = 0;
  bool holds_model = false;  // of this job
  Time registered_at{};
};

// A request that one member has not answered. It is sent again if the member returns on a new
// stream. An answer must name its id, since it may be for an earlier operator.
struct Pending {
  MemberId member = 0;
  Time since{};
};
inline bool IsAsked(const std::optional<Pending>& request, MemberId member) {
  return request && request->member == member;
}
inline void Postpone(std::optional<Pending>& request, Duration pause) {
  if (request) request->since += pause;
}

// The end of training.
struct EndState {
  std::optional<Time> finish_since;
  bool cut_short = false;   // samples were left then, so scripts may take it for an interrupt
  Time weights_moved_at{};  // see Ending::NoteReceived
  bool idle = false;        // exchanges have stopped
  std::optional<api::Meeting> meeting;  // since Directives::settled
  std::optional<Pending> finalize;      // until evaluation and checkpoint are done
  struct Final {
    std::optional<double> loss;  // a script need not report it
    std::optional<double> accuracy;
    int64_t samples = 0;  // of the test set, that were evaluated
    std::string checkpoint;
    std::string error;  // empty on success
    // For a script only: the pod in which it ran, and its other metrics.
    std::string pod;
    std::map<std::string, double> metrics;
  };
  std::optional<Final> final_result;
  int32_t finalize_errors = 0;  // including missing answers; final_result has the last one
  std::set<std::string> script_finalizers;  // pods whose script was told that training is over
  struct Script {
    std::string pod_uid;
    std::optional<std::string> leave_reason;  // nullopt: its worker has not sent Leave
    bool released = false;  // it may end before the job does: it has left, or was told to stop
  };
  std::map<std::string, Script> scripts;  // that have registered with this coordinator, by pod
};

// Evaluation while training.
struct EvaluationState {
  std::optional<Pending> request;
  std::optional<Time> ended_at;  // the last answer, or loss of the member asked
  Duration took{};          // of the last one, or of a later unanswered one if that took longer
  int64_t data_epochs = 0;  // done when it was requested
  MemberId by = 0;          // the turn goes to the next id
};

// Checkpoints, while training and of the final weights.
struct SavingState {
  std::optional<Pending> request;
  std::optional<Time> written_at;  // the last complete one
  MemberId written_by = 0;
  std::optional<Time> tried_at;
  struct Unwritten {
    MemberId member = 0;
    std::string pod;
    absl::Status why;   // DeadlineExceeded: it has not answered
    int32_t tries = 0;  // failed since one was written, leases were recalled or training ended
  };
  std::optional<Unwritten> unwritten;  // the last failure, until a checkpoint is written
};

// All that `decide` may know about a job's members, at one moment. Immutable.
struct Snapshot {
  bool known = false;  // EnsureJob was called
  // Members, and waiting registrants that have built their model; ascending ids. Times in `rules`
  // do not count pauses of the coordinator itself: nobody is late because the operator did not run.
  std::vector<RegistrantView> registrants;
  std::vector<RegistrantView> departed;  // left the roster, but their streams are still open
  std::set<std::string> pods_that_left;  // of former members; only while the job finishes
  bool had_registrants = false;          // any worker has ever registered with the job
  std::map<std::string, MismatchedWorker> mismatched;  // by pod
  std::shared_ptr<const graph::Graph> graph;           // never null
  MemberId chief = 0;                                  // of a script's job; 0: none
  bool chief_resigns = false;                          // see ChiefRole::resigns
  uint64_t epoch = 0;
  // Members have views of this epoch from an earlier coordinator, and this coordinator lacks the
  // graph: the next one must go to all members.
  bool views_unknown = false;
  // Set if an earlier leader may have had members: see job_record.h.
  std::optional<Time> taken_over_at;
  bool record_is_old = false;  // its record lacks epochs, and perhaps members
  std::string checkpoint;  // the newest complete one that the coordinator knows of; empty for none
  bool unsaved = false;    // the job has come further than that
  // See membership::Observation.
  std::optional<Time> unsaved_at;

  // Reported by a worker that can never take part.
  struct Unfit {
    std::string pod;
    std::string reason;
    std::string message;
  };
  std::optional<Unfit> unfit;

  // Problems reported by workers that do not stop training, such as unreadable samples.
  struct Warning {
    MemberId member = 0;  // the member that reported it
    std::string message;
  };
  std::map<std::string, Warning> warnings;      // by reason
  std::vector<api::UnhealthyWorker> unhealthy;  // see HealthLog
  std::string diverged;  // why all workers together have diverged; empty if they have not
  std::vector<std::string> summary;  // see JobStats

  int64_t samples = 0;
  int64_t samples_total = 0;     // 0 until a worker has reported the size of the training set
  int64_t data_epochs_done = 0;  // samples done / samples in a data epoch, rounded down
  bool samples_used_up = false;
  bool used_up_recorded = false;  // a record that says so has been written
  double samples_per_second = 0;
  std::optional<int64_t> guessing_for;  // samples, see LossMonitor
  double fraction = 0;
  double data_epochs = 0;
  int64_t exchanges_completed = 0;
  int64_t exchanges_failed = 0;  // timed out or torn
  std::optional<api::ExchangeStatus> exchange;
  int64_t bytes_sent = 0;  // see StatsAggregator::bytes_sent

  EndState ending;
  EvaluationState evaluation;
  SavingState saving;
  std::optional<Time> training_since;  // when the first member was admitted
  std::optional<Time> leases_recalled_since;
  bool leases_out = false;
  bool stopped = false;
};

}  // namespace grapevine::coordinator
