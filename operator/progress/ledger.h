#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/batch_range.h"
#include "api/member.h"
#include "base/clock.h"
#include "operator/progress/intervals.h"

namespace grapevine::progress {

using api::BatchRange;
using api::MemberId;
using LeaseId = uint64_t;  // never reused by a ledger, even after Restore(); 0: none

// Batches to train on, in this order. `batches_done` and `first_unused` count along `ranges`.
struct Lease {
  LeaseId id = 0;
  MemberId owner = 0;
  std::vector<BatchRange> ranges;  // at most kMaxRanges
  std::optional<int64_t> place{};  // see Shares
  int64_t batches() const;
};

struct RecallRequest {
  LeaseId lease = 0;
  MemberId owner = 0;  // its answer goes to Return()
};

// How far a job has come, as saved in a checkpoint. It fits any number of members, but only a
// ledger with the same batching: see Continue.
struct Progress {
  int64_t samples = 0;
  int64_t data_epoch = 0;        // all before it are complete
  std::vector<BatchRange> done;  // of this one and later ones
  api::Batching batching{};      // of the ledger that wrote it; Restore() does not need it
};

struct LedgerOptions {
  int64_t samples_per_epoch = 0;  // the training set's size, >= 1
  int64_t batch_size = 0;         // of the batches that are leased, >= 1
  int64_t data_epochs = 0;        // of the whole job, >= 1
  int64_t batches = 0;            // of the whole job; 0: all of its data epochs
  int64_t batches_before = 0;     // done before the job began; at most `batches`
  // Members work on one data epoch at a time, so that each of them has a part in each.
  bool by_data_epoch = false;
  // Members stay near the same data epoch, since what they do may depend on its number.
  bool near_data_epoch = false;
  int64_t step_batches = 1;  // see api::Batching
  int64_t accumulated = 1;   // such steps for one of the optimiser

  api::Batching batching() const { return {samples_per_epoch, batch_size, step_batches}; }
};

// Records who trains on which batch, and which batches are done. Each batch of each data epoch
// counts once, even if members join, leave, are late or are lost. The batches of all data epochs
// are numbered in one sequence. Each is free, leased or done, and only a report from the lease's
// current owner makes it done. api::Batching says which samples a batch has.
//
// The ledger does not know the roster: a member that leaves keeps its leases until the coordinator
// calls Release(). Lost or recalled leases are removed, so that later reports of their old owner
// are refused. Thread-compatible; pure: the caller passes in `now`. Memory grows with the number of
// leases out and the gaps between them.
class Ledger {
 public:
  static constexpr Duration kLeaseTime = 10s;     // of work at the member's rate, at most
  static constexpr Duration kShortLease = 250ms;  // see Grant()
  static constexpr Duration kRecallTimeout = 2s;  // after it, unreported batches are free again
  static constexpr Duration kPatience = 10s;      // see Expire(); doubled each time it runs out
  static constexpr int64_t kFirstSteps = 16;      // for a member whose rate is not known
  static constexpr int64_t kFirstLeasesInDataEpoch = 8;  // at least; see FirstBatches()
  static constexpr size_t kMaxRanges = 64;

  explicit Ledger(const LedgerOptions& options);

  // `rate`: the member's last measured samples per second; 0 if unknown.
  void SetRate(MemberId member, double rate);
  // `member` trains on this many samples at a time, until Release(). By default that is one batch.
  void SetStep(MemberId member, int64_t samples);
  int64_t BatchesInStep(MemberId member) const;  // rounded up
  // The most in one lease for `member` while its rate is not known.
  int64_t FirstBatches(MemberId member) const;

  // The next run of free batches, oldest first: min(kLeaseTime at the member's rate, what is left
  // to grant / (2 x members)), in whole steps of the member and at least one. `by_data_epoch`: what
  // is left of the data epoch. `near_data_epoch`: also at most max(kShortLease at that rate, a data
  // epoch / (2 x members)). A member may hold several leases. nullopt if nothing is free or while
  // suspended; then see Recall(). `members` is the roster's size.
  std::optional<Lease> Grant(MemberId member, size_t members);
  // REQUIRES: these batches are free, and in at most kMaxRanges parts of one data epoch each.
  Lease Grant(MemberId member, std::vector<Interval> batches, std::optional<int64_t> place);

  // `batches_done` counts from the lease's start and only grows; a repeated or older value credits
  // 0. Returns the number of samples credited now. NotFound: the lease is not, or no longer, this
  // member's. InvalidArgument: the lease has fewer batches. In both cases nothing counts.
  absl::StatusOr<int64_t> Report(MemberId member, LeaseId lease, int64_t batches_done, Time now);

  // Call this if Grant() found nothing free for `idle`. It recalls the lease of another member that
  // would take longest to finish and was not recalled yet. The owner must return the batches that
  // it has not begun. This includes leases whose batches may all have begun: if there is no answer,
  // nobody works on them.
  std::optional<RecallRequest> Recall(MemberId idle, Time now);

  // Recalls every lease that was not recalled yet, or only those of `owner`, so that nobody trains
  // on. Also works while suspended.
  std::vector<RecallRequest> RecallAll(Time now, std::optional<MemberId> owner = std::nullopt);

  // The owner's answer to a recall; a leaving member also hands back its leases with it.
  // `batches_done` is as in Report(). Batches from `first_unused` on were not begun, never will be,
  // and become free. This also counts if it is late or was not asked for, as long as the sender
  // owns the lease. Same results as Report().
  absl::StatusOr<int64_t> Return(MemberId member, LeaseId lease, int64_t batches_done,
                                 int64_t first_unused, Time now);

  // Frees those of these batches that are done, unless the job is finished. A member that
  // accumulates gradients reports batches before their step, and may end without making that.
  void Reopen(const std::vector<BatchRange>& ranges);

  // The stream ended or the grace period is over: frees all unreported batches of `member`.
  void Release(MemberId member);

  // Ends leases whose recall was not answered in kRecallTimeout, or whose owner answered but then
  // reported no batch for kPatience (it is alive, but hangs). Frees their unreported batches and
  // returns these leases. The patience doubles each time, so that a job whose batches take minutes
  // also ends.
  std::vector<Lease> Expire(Time now);
  // Nobody read the owners' messages for `pause`: extends all expiries by it.
  void Forgive(Duration pause);

  // While suspended, as below minReplicas, Grant and Recall return nothing; reports still count.
  void SetSuspended(bool suspended) { suspended_ = suspended; }
  bool suspended() const { return suspended_; }

  bool Finished() const { return done_.size() == total_batches_; }
  bool NothingFree() const { return free_.empty(); }
  const IntervalSet& free() const { return free_; }  // numbered over all data epochs
  // True if the next free batch is of a later data epoch than all that `member` has.
  bool NextDataEpochBegins(MemberId member) const;
  int64_t samples_done() const { return samples_done_; }
  int64_t batches_done() const { return done_.size(); }
  int64_t samples_total() const;
  int64_t batches_total() const { return total_batches_; }
  double percent() const;                // 0 to 100, 100 only when finished
  int64_t data_epochs_complete() const;  // complete ones, without a gap from the first
  // Data epochs done, as the learning-rate schedule counts: samples done / samples in a data epoch.
  double ScheduleFraction() const;
  // The same, rounded down. Leases of several data epochs may be out at a time, so this can be
  // ahead of data_epochs_complete().
  int64_t data_epochs_done() const { return samples_done_ / SamplesIn({0, batches_per_epoch_}); }

  std::vector<Lease> LeasesOf(MemberId member) const;  // by ascending id
  size_t leases_out() const { return leases_.size(); }

  // The unfinished leases of one owner.
  struct Held {
    std::set<LeaseId> leases;
    int64_t unreported = 0;  // batches of all of them
  };
  const std::map<MemberId, Held>& held() const { return held_; }  // by owner; none is empty
  const Held& HeldBy(MemberId member) const;
  // How long `member` takes for this many batches; nullopt if its rate is not known.
  std::optional<double> SecondsFor(MemberId member, int64_t batches) const;

  // Takes over a lease that an earlier ledger granted, as its owner reports it; it may be finished.
  // Its done batches count here too, as far as they are free. The others belong to the owner again
  // if all of them are free; otherwise the lease is dropped. Returns true if the owner has the
  // lease now. No id that was taken over is granted again. InvalidArgument, without any change, if
  // the lease cannot belong to this job.
  absl::StatusOr<bool> Adopt(const Lease& lease, int64_t batches_done);

  Progress Snapshot() const;
  // Revokes all leases and replaces what is done. InvalidArgument, without any change, if a range
  // is out of bounds or appears twice, or if `samples` does not match the ranges, as with other
  // data or another batch size. More data epochs than before are fine.
  absl::Status Restore(const Progress& progress);
  // Revokes all leases. Only the job's first `batches_before` batches are done afterwards.
  void Reset(int64_t batches_before);
  const LedgerOptions& options() const { return options_; }

  // Counts, free ranges, and one line per lease.
  std::string Describe() const;

 private:
  struct Holding {
    MemberId owner = 0;
    std::vector<Interval> batches;  // numbered over all data epochs
    int64_t size = 0;
    int64_t done = 0;                 // reported
    bool begun = false;               // the owner said so of all its batches
    std::optional<Time> asked_at;     // set while a recall is unanswered
    std::optional<Time> quiet_since;  // once begun: time of the last progress
    std::optional<int64_t> place;
  };
  using Holdings = std::map<LeaseId, Holding>;

  int64_t SamplesIn(Interval batches) const;
  Interval NextDataEpoch() const;
  std::vector<Interval> NextFree(int64_t batches) const;
  int64_t LeaseBatches(MemberId member, size_t members) const;
  absl::StatusOr<Holdings::iterator> FindOwned(MemberId member, LeaseId lease, int64_t count);
  // The only functions that add and remove leases. They keep `held_` up to date.
  Lease Hold(LeaseId id, Holding holding);
  Holdings::iterator Drop(Holdings::iterator lease);
  int64_t Credit(Holding& holding, int64_t batches_done, Time now);
  void Free(const Holding& holding, int64_t from);
  absl::StatusOr<std::vector<Interval>> ToIntervals(const std::vector<BatchRange>& ranges) const;
  std::optional<Time> ExpiryOf(const Holding& holding) const;
  std::vector<BatchRange> ToRanges(const std::vector<Interval>& batches) const;
  Lease ToLease(LeaseId id, const Holding& holding) const;

  const LedgerOptions options_;
  const int64_t batches_per_epoch_;
  const int64_t total_batches_;
  IntervalSet free_;
  IntervalSet done_;
  Holdings leases_;
  std::map<MemberId, Held> held_;  // leases_ by owner
  std::unordered_map<MemberId, double> rates_;
  std::unordered_map<MemberId, int64_t> steps_;  // see BatchesInStep
  LeaseId next_lease_ = 1;
  Duration patience_ = kPatience;
  int64_t samples_done_ = 0;
  bool suspended_ = false;
};

}  // namespace grapevine::progress
