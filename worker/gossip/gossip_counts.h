#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "api/exchange_histogram.h"
#include "base/clock.h"
#include "worker/wire/encoding.h"

namespace grapevine::gossip {

// How a member exchanges over its slowest link.
struct LinkChoice {
  api::Encoding encoding = api::Encoding::kFloat32;  // of the last exchange
  double bytes_per_second = 0;                       // each way; 0 unless the link is thin
};

// Totals since the start. `begun` counts only the exchanges that this member began, as the active
// side, so that a sum over the job's members counts each exchange once.
struct GossipCounts {
  struct {
    int64_t completed = 0;
    int64_t busy = 0;
    int64_t refused = 0;
    int64_t timed_out = 0;
    int64_t torn = 0;
    api::ExchangeBuckets seconds{};  // of completed ones, from offer to end
    double seconds_max = 0;
  } begun;
  int64_t completed = 0;  // on either side
  int64_t torn = 0;       // on either side
  double models = 0;      // the completed ones, of which each counts by its part of the model
  std::optional<LinkChoice> link;  // while it is active, once it has completed one
  int64_t averages = 0;            // of all members at once, in which this one took part
  int64_t missed_averages = 0;     // of these that it began, not completed here
  int64_t rejected = 0;            // frames or streams refused as malformed or foreign
  double peer_distance = 0;        // ||x_i - x_j|| found by the last completed exchange
  double weights_norm = 0;         // ||x_i|| then
  bool settled = false;            // see api Report.settled
  bool parted = false;             // see Driver::Part
  uint32_t equal_members = 0;      // see api Report.equal_members
  uint64_t view_epoch = 0;
  size_t neighbours = 0;
};

class Exchange;

// The exchange has just ended.
void CountOutcome(Time now, const Exchange& exchange, GossipCounts& counts);

}  // namespace grapevine::gossip
