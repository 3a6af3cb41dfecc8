#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/coordinator/directives.h"
#include "operator/coordinator/job_config.h"
#include "operator/coordinator/job_record.h"
#include "operator/coordinator/job_stats.h"
#include "operator/coordinator/sink.h"
#include "operator/coordinator/snapshot.h"

namespace grapevine::coordinator {

class Job;

using SessionId = uint64_t;  // of one stream; never reused

// The operator's service for workers. It holds each job's registrants, graph, graph version, leases
// and progress, and serves one stream per worker. It does not decide who is a member or what the
// graph is: the reconciler does, from Observe, and passes the result to Apply. The ledger decides
// who trains on which samples. Leases are granted and recalled here, so that no member waits for a
// reconcile to get one.
//
// Serves any number of jobs. Sending never blocks, so a slow worker delays nobody. Thread-safe. A
// message costs O(log members); Apply of a new graph O(views changed).
class Coordinator {
 public:
  // `on_change(job)` is called when the reconciler should look at the job. The call comes without
  // the lock, on the thread that caused the change, and must only enqueue. `clock` must outlive the
  // coordinator.
  Coordinator(const Clock& clock, std::function<void(const JobKey&)> on_change);
  ~Coordinator();
  Coordinator(const Coordinator&) = delete;
  Coordinator& operator=(const Coordinator&) = delete;

  // --- the streams ---

  SessionId Connect(std::shared_ptr<Sink> sink);
  // Closes the stream if the message is not allowed at this point. Ignores unknown sessions.
  void OnMessage(SessionId session, const WorkerMessage& message);
  void OnDisconnect(SessionId session);

  // --- the reconciler: one decision at a time per job ---

  // Whether EnsureJob was called for this uid.
  bool Knows(const JobKey& job, const std::string& uid) const;
  // Adds the job, or updates its config. Before that, its workers are turned away and must retry. A
  // new uid is a new job: the old one's members are stopped. `before` is what an earlier
  // coordinator recorded; it is only used when the job is added.
  void EnsureJob(const JobKey& job, const JobConfig& config, const JobRecord& before = {});
  // Stops all connected workers and removes the job. No-op for an unknown job.
  void Forget(const JobKey& job, const std::string& reason);

  // REQUIRES for all below: EnsureJob was called. An unknown job is observed as an empty one, and
  // its directives are dropped.
  Snapshot Observe(const JobKey& job);
  // Carries out all directives atomically. Returns the graph version.
  uint64_t Apply(const JobKey& job, const Directives& directives);

  // The current state of the job, to be recorded for a later coordinator.
  JobRecord Record(const JobKey& job);
  // Call this once the last Record is written. Returns true the first time that a written record
  // says that the samples are used up.
  bool NoteRecorded(const JobKey& job);

  // --- everyone ---

  JobStats Stats(const JobKey& job) const;

  // Expires unanswered recalls and sends progress each second. Call it at least every 100 ms while
  // jobs run. If a Tick is late itself, no member is blamed for the delay (see Snapshot).
  void Tick();

  static constexpr Duration kTickInterval = 100ms;

 private:
  struct Session;

  Job* FindJobLocked(const JobKey& key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Returns true if the reconciler should look.
  bool RegisterLocked(Session& session, const topology::v1::Register& registration, Time now)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // If the coordinator itself was not running for a while, extends the members' deadlines by that
  // time.
  void ForgiveOwnPauseLocked(Time now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Clock& clock_;
  const uint64_t first_request_;  // random: ids must differ from an earlier coordinator's
  const std::function<void(const JobKey&)> on_change_;

  mutable Mutex mutex_;
  std::map<SessionId, Session> sessions_ ABSL_GUARDED_BY(mutex_);
  std::map<JobKey, std::unique_ptr<Job>> jobs_ ABSL_GUARDED_BY(mutex_);
  SessionId next_session_ ABSL_GUARDED_BY(mutex_) = 1;
  Time last_tick_ ABSL_GUARDED_BY(mutex_){};
};

}  // namespace grapevine::coordinator
