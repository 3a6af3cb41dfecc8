#pragma once

#include <algorithm>
#include <cstdint>

namespace grapevine::api {

// How a job cuts an epoch into the batches that its leases and its progress count. A script's
// job has that of its first member; other members cut these batches into their own.
struct Batching {
  int64_t samples = 0;     // of an epoch
  int64_t batch_size = 0;  // 0: not known
  // With a world size above 1: the batches in a step of all workers. An epoch has whole steps, and
  // the batches of its last step divide the samples that are left, as under DDP.
  int64_t step_batches = 1;

  // Of an epoch. Without such steps, a last batch of one sample is left out, unless it is all there
  // is. REQUIRES, as below: all three numbers >= 1.
  int64_t batches() const {
    if (step_batches > 1) return ((samples - 1) / (step_batches * batch_size) + 1) * step_batches;
    return samples / batch_size + (samples % batch_size > 1 || samples < batch_size ? 1 : 0);
  }

  // The samples in an epoch's batches before this one.
  int64_t SamplesBefore(int64_t batch) const {
    const int64_t whole = batches() - step_batches;
    if (batch <= whole) return batch * batch_size;
    const int64_t rest = std::min(samples - whole * batch_size, step_batches * batch_size);
    return whole * batch_size + std::min(batch - whole, step_batches) * rest / step_batches;
  }

  friend bool operator==(const Batching&, const Batching&) = default;
};

// Batches [first_batch, end_batch) of the permutation of one epoch. Batch b holds the samples
// at positions [SamplesBefore(b), SamplesBefore(b + 1)) of that permutation.
struct BatchRange {
  int64_t data_epoch = 0;  // from 0
  int64_t first_batch = 0;
  int64_t end_batch = 0;

  int64_t size() const { return end_batch - first_batch; }
  friend bool operator==(const BatchRange&, const BatchRange&) = default;
};

}  // namespace grapevine::api
