#pragma once

#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/authority/token_review.h"
#include "operator/controller/api_client.h"

namespace grapevine::authority {

// Authenticates a worker with a TokenReview of its pod's service account token. Reviews run on a
// thread pool, so that no caller waits for the API server. Results are not cached, because a token
// is invalid as soon as its pod is gone. Namespaces are served round-robin, so that many requests
// from one do not delay the others. Thread-safe.
class TokenReviewer {
 public:
  static constexpr size_t kMaxWaiting = 4096;
  static constexpr size_t kMaxTokenBytes = 16 << 10;
  static constexpr Duration kQueueTimeout = 10s;  // how long a request may wait
  static constexpr int kThreads = 16;

  // Both must outlive it.
  TokenReviewer(controller::ApiClient* client, const Clock* clock, std::string audience);
  // Requests that still wait get Unavailable.
  ~TokenReviewer();

  // Calls `done` once, possibly before it returns. PermissionDenied: the worker is not that pod.
  // Unauthenticated or Unavailable: this could not be checked, so it may try again.
  void Review(std::string token, PodClaim claim, std::function<void(const absl::Status&)> done);

 private:
  struct Request {
    std::string token;
    PodClaim claim;
    std::function<void(const absl::Status&)> done;
    Time deadline;
  };

  // False if `request` is rejected. When the queue is full, the namespace with the most
  // requests loses its newest one, which becomes `rejected`.
  bool QueueLocked(Request& request, std::optional<Request>& rejected)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Request NextLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run();
  absl::Status Answer(const Request& request);

  controller::ApiClient* const client_;
  const Clock* const clock_;
  const std::string audience_;

  Mutex mutex_;
  CondVar changed_;
  bool ending_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<std::string, std::deque<Request>> waiting_ ABSL_GUARDED_BY(mutex_);  // by namespace
  size_t count_ ABSL_GUARDED_BY(mutex_) = 0;                                    // in all namespaces
  std::string last_served_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::thread> threads_;  // last: they use the rest
};

}  // namespace grapevine::authority
