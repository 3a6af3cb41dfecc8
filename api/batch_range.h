#pragma once

#include <cstdint>

namespace grapevine::api {

// How a job cuts an epoch into the batches that its leases and its progress count. A script's
// job has that of its first member; other members cut these batches into their own.
struct Batching {
  int64_t samples = 0;     // of an epoch
  int64_t batch_size = 0;  // 0: not known

  friend bool operator==(const Batching&, const Batching&) = default;
};

// Batches [first_batch, end_batch) of the permutation of one epoch. Batch b holds the samples
// at positions [b * batch_size, min((b + 1) * batch_size, samples)) of that permutation.
struct BatchRange {
  int64_t data_epoch = 0;  // from 0
  int64_t first_batch = 0;
  int64_t end_batch = 0;

  int64_t size() const { return end_batch - first_batch; }
  friend bool operator==(const BatchRange&, const BatchRange&) = default;
};

}  // namespace grapevine::api
