#pragma once

#include <functional>
#include <string>
#include <thread>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/controller/api_client.h"
#include "operator/controller/leader_state.h"

namespace grapevine::controller {

struct LeaderElectorOptions {
  LeaderOptions leader;
  std::string name_space;  // of the Lease
  std::string name;
  std::function<std::chrono::system_clock::time_point()> wall;  // for the record's times
};

// Takes part in the election of one leader by a Lease, on its own thread. A leader keeps renewing
// the lease. Once it has lost the lease it cannot lead again, and the process should end: its work
// must have stopped before a new LeaderElector starts. See LeaderState for what a lease promises.
// Thread-safe.
class LeaderElector {
 public:
  // `client` and `clock` must outlive it.
  LeaderElector(ApiClient* client, const Clock* clock, LeaderElectorOptions options);
  ~LeaderElector();

  // REQUIRES: called once.
  void Start();
  // Leaves the election. A leader releases the lease, so that the next one need not wait until it
  // expires. REQUIRES: the work of the leader has stopped.
  void Stop();

  bool leading() const;
  bool lost() const;
  // The leader's identity when the Lease was last read; empty if there was none.
  std::string holder() const;
  // Returns an error if this process leads but has not renewed the lease for too long: its thread
  // hangs, and the process should be ended from outside.
  absl::Status Health() const;

 private:
  void Run();
  void Read();
  void Write(LeaderState::Step step);
  absl::StatusOr<nlohmann::json> Put(const LeaseRecord& record, bool create);
  void Wait(Time until);
  // Logs `trouble`, unless it is the same as the last time (`told`).
  void Warn(std::string trouble, std::string& told) const;
  void Release();
  bool OverdueLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  ApiClient* const client_;
  const Clock* const clock_;
  const LeaderElectorOptions options_;

  mutable Mutex mutex_;
  CondVar changed_;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  bool leading_ ABSL_GUARDED_BY(mutex_) = false;
  bool lost_ ABSL_GUARDED_BY(mutex_) = false;
  Time renewed_at_ ABSL_GUARDED_BY(mutex_){};
  std::string holder_ ABSL_GUARDED_BY(mutex_);

  LeaderState state_;         // only the thread uses it
  nlohmann::json last_;       // the Lease as last seen; only the thread uses it
  std::string acquired_at_;   // only the thread uses it
  std::string read_trouble_;  // last logged; only the thread uses this and the next
  std::string write_trouble_;
  std::thread thread_;  // set by Start, joined by Stop
};

}  // namespace grapevine::controller
