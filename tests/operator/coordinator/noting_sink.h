#pragma once

#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"
#include "operator/coordinator/sink.h"

namespace grapevine::coordinator {

// Records the messages sent to it, up to `room` of them. Thread-safe.
class NotingSink final : public Sink {
 public:
  explicit NotingSink(size_t room = 1000) : room_(room) {}
  bool Send(const HubMessage& message) override {
    MutexLock lock(mutex_);
    if (sent_.size() >= room_) return false;
    sent_.push_back(message);
    return true;
  }
  void Close() override {
    MutexLock lock(mutex_);
    closed_ = true;
  }
  std::vector<HubMessage> sent() {
    MutexLock lock(mutex_);
    return sent_;
  }
  bool closed() {
    MutexLock lock(mutex_);
    return closed_;
  }

 private:
  const size_t room_;
  Mutex mutex_;
  std::vector<HubMessage> sent_ ABSL_GUARDED_BY(mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace grapevine::coordinator
