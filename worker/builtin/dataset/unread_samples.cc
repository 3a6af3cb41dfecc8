#include "worker/builtin/dataset/unread_samples.h"

#include <fmt/format.h>

#include <bit>
#include <string>

#include "base/log.h"
#include "base/text.h"

namespace grapevine::dataset {

void UnreadSamples::Note(const absl::Status& read) {
  if (read.ok()) {
    // Usually writes nothing, since several threads read samples and would slow each other down.
    if (in_a_row_.load(std::memory_order_relaxed) != 0) in_a_row_ = 0;
    return;
  }
  MutexLock lock(mutex_);
  last_ = read;
  ++in_a_row_;
  if (!std::has_single_bit(++count_)) return;
  warning_ = fmt::format("{}{} could not be read and got a grey image instead; last error: {}",
                         count_ == 1 ? "" : "at least ", Counted(count_, "sample"),
                         std::string(read.message()));
  LogWarn("{}", warning_);
}

std::vector<Warning> UnreadSamples::Warnings() const {
  MutexLock lock(mutex_);
  if (warning_.empty()) return {};
  return {{.reason = "SampleUnreadable", .message = warning_}};
}

absl::Status UnreadSamples::Verdict() const {
  if (in_a_row_ < kMostInARow) return absl::OkStatus();
  MutexLock lock(mutex_);
  return absl::InternalError(fmt::format("{} samples in a row could not be read; last error: {}",
                                         in_a_row_.load(), std::string(last_.message())));
}

}  // namespace grapevine::dataset
