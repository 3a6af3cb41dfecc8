#pragma once

#include <cstdint>
#include <optional>

namespace grapevine::train {

// One batch to train on, and the lease that it belongs to.
struct Draw {
  int64_t epoch = 0;
  int64_t batch = 0;               // of the epoch's permutation
  uint64_t lease = 0;              // 0: drawn at random, counts towards nothing
  int64_t position = 0;            // in the lease, from 0
  uint64_t generation = 0;         // of the lease, since its id may be used again
  std::optional<int64_t> place{};  // see topology::v1::Lease

  bool leased() const { return lease != 0; }
  bool operator==(const Draw&) const = default;
};

}  // namespace grapevine::train
