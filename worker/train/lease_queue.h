#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "api/batch_range.h"
#include "base/mutex.h"
#include "worker/train/draw.h"

namespace grapevine::train {

using api::BatchRange;

struct LeaseProgress {
  uint64_t lease = 0;
  int64_t batches_done = 0;  // from the start of the lease

  bool operator==(const LeaseProgress&) const = default;
};

// A lease as reported to a new coordinator, which does not know it yet.
struct LeaseClaim {
  uint64_t lease = 0;
  std::vector<BatchRange> ranges;  // without what was given back
  int64_t batches_done = 0;        // from the start of the lease

  bool operator==(const LeaseClaim&) const = default;
};

// What is given back of a lease: the batches from `first_unused` on, counted from its start, were
// not started and never will be. An earlier one may still be running; a later Progress reports it.
struct LeaseReturn {
  uint64_t lease = 0;
  int64_t first_unused = 0;
  int64_t batches_done = 0;

  bool operator==(const LeaseReturn&) const = default;
};

struct LeaseQueueOptions {
  int64_t batches_per_epoch = 1;
  uint64_t seed = 0;  // of random draws; must differ between members
  // Called with true when training runs out of leased batches while the coordinator is connected,
  // and with false when that is over; the initial state is true. Runs on the thread that caused the
  // change. Must not call back into the queue.
  std::function<void(bool starved)> on_starved = [](bool) {};
};

// Takes leases from the control client and gives their batches to training, in order. A batch
// passes through Next (it is being prepared), Start (the step begins) and Done; until Start it can
// be taken back. While the coordinator is away and the leases are used up, batches are drawn at
// random instead and count towards nothing.
//
// Thread-safe.
class LeaseQueue {
 public:
  explicit LeaseQueue(LeaseQueueOptions options);
  LeaseQueue(const LeaseQueue&) = delete;
  LeaseQueue& operator=(const LeaseQueue&) = delete;

  // --- control ---

  // Replaces that of the options. Call it before the first lease that counts this way.
  void SetBatchesPerEpoch(int64_t batches);

  // Does nothing if the lease is known already. InvalidArgument, and nothing added, if the id is 0
  // or a range is empty or outside its epoch. `place`: see topology::v1::Lease.
  absl::Status Add(uint64_t lease, std::vector<BatchRange> ranges,
                   std::optional<int64_t> place = std::nullopt);

  // Ends the lease before its first batch that was not started. {lease, 0, 0} if it is unknown.
  LeaseReturn Recall(uint64_t lease);

  // Recalls every lease with batches left, since this member leaves.
  std::vector<LeaseReturn> ReturnAll();

  // Forgets every lease and reports nothing, since they were granted to a member id that is gone.
  // Their batches in preparation will not start, not even under a new lease with the same id.
  void Clear();

  // Whether the coordinator is connected; initially true.
  void SetConnected(bool connected);

  // The content of the next report. It lists finished leases too, each at least once and the latest
  // ones several times, since a report may be lost with its stream.
  std::vector<LeaseProgress> Progress();

  // How often Progress was called: the number of the last report, from 1.
  uint64_t reports() const;

  // The coordinator has recorded this report and those before it. The leases that were finished in
  // them are dropped, since no new coordinator needs to hear of them.
  void Forget(uint64_t report);

  // All leases that a new coordinator must be told of. If the coordinator records nothing for long,
  // only the latest kMostFinished finished ones are kept; the batches of older ones may then be
  // trained on twice.
  std::vector<LeaseClaim> Claims() const;

  static constexpr size_t kMostFinished = 256;

  // Leased batches not started.
  int64_t unstarted() const;

  // --- training ---

  // The next batch; waits while there is none. nullopt after Stop.
  std::optional<Draw> Next();

  // The same without waiting: nullopt while there is none.
  std::optional<Draw> TryNext();

  // False if the batch must be dropped: it was taken back since Next, or it was drawn at random and
  // a leased one has come.
  bool Start(const Draw& draw);

  // What Start would return now.
  bool MayStart(const Draw& draw);

  // Ends what Start began.
  void Done(const Draw& draw);

  // Ends every Next, now and later.
  void Stop();

 private:
  // 0 <= done <= started <= next, started <= batches; next may be beyond batches after a recall.
  struct Lease {
    uint64_t id = 0;
    std::optional<int64_t> place;
    std::vector<BatchRange> ranges;
    int64_t batches = 0;
    int64_t next = 0;
    int64_t started = 0;
    int64_t done = 0;
    uint64_t reported = 0;  // the first report that listed it as finished; 0: none yet

    bool finished() const { return done == batches; }
  };

  Lease* FindLocked(uint64_t id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // The lease of a draw; null when it is gone, or the draw was at random.
  Lease* LeaseOfLocked(const Draw& draw) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool MayStartLocked(const Draw& draw) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<Draw> TryNextLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  std::optional<Draw> NextLeasedLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Draw RandomDrawLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  int64_t UnstartedLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void TellStarved() ABSL_LOCKS_EXCLUDED(mutex_);

  const LeaseQueueOptions options_;

  mutable Mutex mutex_;
  CondVar changed_;
  int64_t batches_per_epoch_ ABSL_GUARDED_BY(mutex_);
  std::deque<Lease> leases_ ABSL_GUARDED_BY(mutex_);  // in the order granted
  uint64_t generation_ ABSL_GUARDED_BY(mutex_) = 0;   // grows with each Clear
  uint64_t reports_ ABSL_GUARDED_BY(mutex_) = 0;
  bool connected_ ABSL_GUARDED_BY(mutex_) = true;
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  int64_t epoch_ ABSL_GUARDED_BY(mutex_) = 0;  // of the last leased draw
  uint64_t random_draws_ ABSL_GUARDED_BY(mutex_) = 0;

  Mutex telling_;  // locked before mutex_, so that on_starved hears of changes one by one, in order
  bool told_starved_ ABSL_GUARDED_BY(telling_) = true;
};

}  // namespace grapevine::train
