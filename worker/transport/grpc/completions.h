#pragma once

#include <grpcpp/completion_queue.h>

#include <memory>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"

namespace grapevine::transport {

// Waits for gRPC's operations on a thread of its own, so that the thread that starts them can wait
// for operations and sockets at the same time.
//
// Lives on the thread that starts them, except where a method says otherwise.
class Completions {
 public:
  struct Ended {
    void* tag;
    bool ok;
  };

  explicit Completions(std::unique_ptr<grpc::ServerCompletionQueue> queue);
  // REQUIRES: no operation is under way or begins any more.
  ~Completions();
  Completions(const Completions&) = delete;
  Completions& operator=(const Completions&) = delete;

  grpc::ServerCompletionQueue& queue() { return *queue_; }

  // Readable once Take has something to return.
  int descriptor() const { return bell_; }
  // Thread-safe.
  void Wake();

  // What has happened since the last call.
  struct News {
    std::vector<Ended> ended;
    bool woken = false;  // by Wake
  };
  News Take();

 private:
  void Run();
  void Ring() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::unique_ptr<grpc::ServerCompletionQueue> queue_;
  const int bell_;
  Mutex mutex_;
  News news_ ABSL_GUARDED_BY(mutex_);
  bool rung_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace grapevine::transport
