#pragma once

#include <optional>
#include <string>

#include "base/clock.h"
#include "nlohmann/json.hpp"

namespace grapevine::controller {

// The contents of a Lease (coordination.k8s.io/v1).
struct LeaseRecord {
  std::string holder;  // empty: released
  Duration length{};   // time without a renewal until others may take it
  int transitions = 0;
  std::string version;  // metadata.resourceVersion

  bool operator==(const LeaseRecord&) const = default;
};

// Fields of a wrong type keep their defaults, so that any lease expires, whoever wrote it.
LeaseRecord ReadLease(const nlohmann::json& lease);

struct LeaderOptions {
  std::string identity;            // unique among the candidates
  Duration length = 15s;           // of the lease
  Duration renew_deadline = 10s;   // time without a renewal until the leader gives up; < length
  Duration retry = 2s;             // between renewals; < renew_deadline
  Duration look_interval = 500ms;  // between a candidate's reads of the lease
};

// The state of a leader election and its next step. Pure: the caller says what was read or written,
// and when.
//
// A candidate measures the age of a lease by its own clock, from when it last saw the record
// change. It ignores the times in the record, so clocks need not agree. A leader gives up
// renew_deadline after the start of its last successful renewal. Others may take over only `length`
// after that write, which is later. This fails if the rates of two clocks differ by more than
// length / renew_deadline. And a lease is no fence: a process that was suspended may write once
// more after it has lost the lease. So every write must be harmless if there is a second leader
// (see training_job/apply.h). Thread-compatible.
class LeaderState {
 public:
  enum class Step {
    kWait,
    kRead,    // read the lease
    kCreate,  // create the lease as ours
    kTake,    // write it as ours over the version last read
    kRenew,   // write it again over the version last written
    kLost,    // stop all work; final
  };
  struct Next {
    Step step;
    Time until{};  // of kWait
  };

  explicit LeaderState(LeaderOptions options);

  Next NextStep(Time now) const;
  bool leading() const { return leading_; }
  // The records to write for kCreate, kTake and kRenew, and to release the lease. The caller adds
  // the times.
  LeaseRecord Ours() const;
  LeaseRecord Released() const;
  std::string version() const { return seen_ ? seen_->version : ""; }

  // nullopt: there is no lease.
  void OnRead(const std::optional<LeaseRecord>& record, Time now);
  // `began`: when the write began, since others may measure the lease from then on.
  void OnWritten(const LeaseRecord& record, Time began);
  // The write failed because the record was changed, existed already or was gone: read it again at
  // once.
  void OnConflict();
  // There was no answer, or one that says nothing about the record.
  void OnFailed(Time now);

 private:
  Next NextAsLeader(Time now) const;
  Next NextAsCandidate(Time now) const;

  LeaderOptions options_;
  bool leading_ = false;
  bool lost_ = false;
  std::optional<LeaseRecord> seen_;
  bool known_ = false;  // seen_ was read or written since the last conflict
  Time changed_at_{};   // when seen_ was seen to change
  Time looked_at_{};    // when it was last read, as a candidate
  Time renewed_at_{};   // as leader
  Time not_before_{};   // after a failure
};

}  // namespace grapevine::controller
