#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/controller/rate_limiter.h"
#include "operator/controller/reconciler.h"
#include "operator/controller/workqueue.h"

namespace grapevine::controller {

struct Taken {
  Request request;
  Duration waited{};  // since it was due
};

// A Workqueue that threads can share, and that also takes names with a delay. If a name is added
// with two delays, the earlier time counts. Thread-safe.
class DelayingQueue {
 public:
  // `clock` must outlive the queue.
  explicit DelayingQueue(const Clock* clock, const RateLimiterOptions& options = {});

  void Add(const Request& request);
  void AddAfter(const Request& request, Duration delay);
  // After a failure; the delay grows until Forget.
  void AddRateLimited(const Request& request);
  void Forget(const Request& request);

  // Waits for a name; nullopt once the queue is shut down and nothing waits any more.
  std::optional<Taken> Take();
  // REQUIRES: `request` was taken and is not done.
  void Done(const Request& request);

  // Ignores additions from now on, and drops delayed ones. Names that wait are still handed out.
  void ShutDown();

  // How many names Take would hand out at once, including those whose delay has passed.
  size_t waiting();

 private:
  void AddAtLocked(const Request& request, Time at) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AddNowLocked(const Request& request, Time due) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void MoveDueLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Clock* const clock_;

  Mutex mutex_;
  CondVar changed_;
  Workqueue queue_ ABSL_GUARDED_BY(mutex_);
  RateLimiter limiter_ ABSL_GUARDED_BY(mutex_);
  std::set<std::pair<Time, Request>> later_ ABSL_GUARDED_BY(mutex_);
  std::map<Request, Time> time_of_ ABSL_GUARDED_BY(mutex_);    // the same entries by name
  std::map<Request, Time> due_since_ ABSL_GUARDED_BY(mutex_);  // of all waiting names
  bool shut_down_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace grapevine::controller
