#pragma once

#include <cstdint>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"

namespace grapevine::gossip {

// Where the trainer waits between two steps, until the gossip thread has made the averages that the
// first one owes. Thread-safe.
class Gate {
 public:
  // Whether Await waits at all; initially it does not.
  void SetNeeded(bool needed) {
    MutexLock lock(mutex_);
    if (needed == needed_) return;
    needed_ = needed;
    changed_.NotifyAll();
  }
  bool needed() const {
    MutexLock lock(mutex_);
    return needed_;
  }

  // The trainer has made a step.
  void Note() {
    MutexLock lock(mutex_);
    ++steps_;
  }
  // Waits until all steps noted so far are settled.
  void Await() const {
    MutexLock lock(mutex_);
    while (needed_ && settled_ < steps_) changed_.Wait(mutex_);
  }

  // Nothing is owed any more for the first `steps` steps.
  void Settle(uint64_t steps) {
    MutexLock lock(mutex_);
    if (steps <= settled_) return;
    settled_ = steps;
    changed_.NotifyAll();
  }
  // Nobody waits here from now on.
  void Open() { Settle(UINT64_MAX); }

 private:
  mutable Mutex mutex_;
  mutable CondVar changed_;
  bool needed_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t steps_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t settled_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace grapevine::gossip
