#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/mutex.h"
#include "worker/builtin/dataset/dataset.h"

namespace grapevine::dataset {

// Counts the samples that cannot be read, for data sets that replace them by grey ones: a broken
// file is worth a warning, but a volume that is gone must end the training. Thread-safe.
class UnreadSamples {
 public:
  static constexpr uint64_t kMostInARow = 64;

  // Call after each sample. Warns at the first that could not be read, the second, the fourth, ...
  void Note(const absl::Status& read);

  // InternalError with the latest error while kMostInARow or more in a row could not be read.
  absl::Status Verdict() const;

  // At most one.
  std::vector<Warning> Warnings() const;

 private:
  std::atomic<uint64_t> in_a_row_ = 0;
  mutable Mutex mutex_;
  uint64_t count_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::Status last_ ABSL_GUARDED_BY(mutex_);
  std::string warning_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::dataset
