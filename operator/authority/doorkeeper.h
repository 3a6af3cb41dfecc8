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

// Checks that a worker is the pod that it claims to be, by asking the API server about its token.
// Some threads of its own ask, so that no caller waits for the server. Answers are not cached: a
// token is worthless as soon as its pod is gone. Namespaces take turns, so that many workers in
// one, real or fake, do not delay those in others. Thread-safe.
class Doorkeeper {
 public:
  static constexpr size_t kMaxWaiting = 4096;
  static constexpr size_t kMaxTokenBytes = 16 << 10;
  static constexpr Duration kPatience = 10s;  // how long a question may wait
  static constexpr int kThreads = 16;

  // Both must outlive it.
  Doorkeeper(controller::ApiClient* client, const Clock* clock, std::string audience);
  // Questions that still wait get Unavailable.
  ~Doorkeeper();

  // Calls `done` once, possibly before it returns. PermissionDenied: the worker is not that pod.
  // Unauthenticated or Unavailable: this could not be checked, so it may try again.
  void Ask(std::string token, PodClaim claim, std::function<void(const absl::Status&)> done);

 private:
  struct Question {
    std::string token;
    PodClaim claim;
    std::function<void(const absl::Status&)> done;
    Time ask_by;
  };

  // False if there is no room for `question`. When the queue is full, the namespace with the most
  // questions gives up one, which becomes `sent_away`.
  bool QueueLocked(Question& question, std::optional<Question>& sent_away)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Question NextLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run();
  absl::Status Answer(const Question& question);

  controller::ApiClient* const client_;
  const Clock* const clock_;
  const std::string audience_;

  Mutex mutex_;
  CondVar changed_;
  bool ending_ ABSL_GUARDED_BY(mutex_) = false;
  std::map<std::string, std::deque<Question>> waiting_ ABSL_GUARDED_BY(mutex_);  // by namespace
  size_t count_ ABSL_GUARDED_BY(mutex_) = 0;  // in all namespaces
  std::string last_turn_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::thread> threads_;  // last: they use the rest
};

}  // namespace grapevine::authority
