#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "operator/progress/ledger.h"

namespace grapevine::progress {

// Divides the free batches of each data epoch evenly among some members, as DDP does among its
// processes. Each lease has a place: the batches that such a process has had before it, counted
// from the job's start. Batches are still granted in their order, so no member goes back in a
// stream.
//
// Each member's schedules follow its own place, so none may lead by more than a small part of the
// job.
//
// The division holds only while the members stay and no batch is freed: see Holds. Borrows the
// ledger. Thread-compatible; pure.
class Shares {
 public:
  static constexpr Duration kLeaseTime = 2s;  // of work at the member's rate
  static constexpr int64_t kMostLead = 2;     // in leases, over the member that has got least
  static constexpr int64_t kParts = 20;       // of a whole share; a member leads by one at most
  static constexpr int64_t kLeastPart = 2;    // in steps

  // REQUIRES: a step of all `members` has the ledger's `step_batches`.
  Shares(Ledger& ledger, const std::set<MemberId>& members);

  bool Holds(const std::set<MemberId>& members) const;

  // nullopt if the member has had its whole share, or has to wait for another one.
  std::optional<Lease> Grant(MemberId member);

 private:
  // The rest of a member's share of one data epoch.
  struct Share {
    int64_t slot = 0;  // among the members
    int64_t data_epoch = 0;
    int64_t place = 0;
    int64_t left = 0;  // 0: it has had all its shares
  };

  Interval BatchesOf(int64_t data_epoch) const;
  void BeginAt(int64_t data_epoch, Share& share) const;
  int64_t LeaseBatches(MemberId member) const;
  int64_t Room(MemberId member) const;

  Ledger& ledger_;
  const IntervalSet divided_;
  const int64_t members_;
  int64_t free_;  // what the ledger has, unless a batch was freed
  std::map<MemberId, Share> shares_;
};

}  // namespace grapevine::progress
