#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "api/topology.pb.h"
#include "base/mutex.h"
#include "worker/gossip/exchange.h"

namespace grapevine::worker {

// Counts the exchanges that this member began, by neighbour, from one report to the next.
// Thread-safe.
class Partners {
 public:
  void Note(const gossip::Exchange& ended) {
    const bool counts =
        ended.terms().begun_here && ended.outcome() == gossip::Exchange::Outcome::kCompleted;
    if (!counts) return;
    MutexLock lock(mutex_);
    ++exchanges_[ended.terms().peer];
  }

  // What was counted since the last call.
  topology::v1::Partners Take() {
    topology::v1::Partners partners;
    MutexLock lock(mutex_);
    for (const auto& [member, exchanges] : std::exchange(exchanges_, {})) {
      partners.add_members(member);
      partners.add_exchanges(exchanges);
    }
    return partners;
  }

 private:
  Mutex mutex_;
  std::map<gossip::MemberId, uint32_t> exchanges_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::worker
