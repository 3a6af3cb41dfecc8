#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "api/topology.pb.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mutex.h"

namespace grapevine::worker {

// Decides when the user is told how far a state transfer to this worker is: after kFirstPause, and
// then after pauses that double up to kLongestPause. Thread-safe.
class TransferProgress {
 public:
  static constexpr Duration kFirstPause = 5s;
  static constexpr Duration kLongestPause = 60s;

  // See gossip::DriverOptions::on_transfer.
  void Note(Time now, uint64_t received, uint64_t bytes) {
    MutexLock lock(mutex_);
    if (received == 0) {
      begun_ = now;
      pause_ = kFirstPause;
      due_ = now + pause_;
      told_.reset();
    }
    if (now < due_) return;
    pause_ = std::min(2 * pause_, kLongestPause);
    due_ = now + pause_;
    const double left = static_cast<double>(bytes - received) / static_cast<double>(received);
    told_.emplace();
    told_->set_bytes_received(static_cast<int64_t>(received));
    told_->set_bytes(static_cast<int64_t>(bytes));
    told_->set_remaining_seconds(left * ToSeconds(now - begun_));
    LogInfo("state transfer: {} of {} MB", received / 1'000'000, bytes / 1'000'000);
  }

  void Fill(topology::v1::Report& report) const {
    MutexLock lock(mutex_);
    if (told_) *report.mutable_transfer() = *told_;
  }

 private:
  mutable Mutex mutex_;
  Time begun_ ABSL_GUARDED_BY(mutex_){};
  Time due_ ABSL_GUARDED_BY(mutex_){};
  Duration pause_ ABSL_GUARDED_BY(mutex_){};
  std::optional<topology::v1::Transfer> told_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine::worker
