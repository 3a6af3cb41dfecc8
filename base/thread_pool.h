#pragma once

#include <cstdint>
#include <functional>
#include <thread>
#include <vector>

#include "base/mutex.h"

namespace grapevine {

// Threads that run the iterations of a loop in parallel, together with the calling thread. They are
// started when a loop first needs them.
//
// Thread-safe. Loops that run at the same time share the threads, and none waits for another.
class ThreadPool {
 public:
  explicit ThreadPool(int threads = 1);  // including the caller's; >= 1
  ~ThreadPool();
  ThreadPool(const ThreadPool&) = delete;
  ThreadPool& operator=(const ThreadPool&) = delete;

  int threads() const;
  void SetThreads(int threads);

  // Runs body(i) for each i below `count`, in any order. Returns when all are done.
  void ParallelFor(int64_t count, const std::function<void(int64_t)>& body);

 private:
  struct Loop;

  void Work(int index);
  void RunIterationLocked(Loop& loop) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  mutable Mutex mutex_;
  CondVar has_work_, loop_done_;
  int threads_ ABSL_GUARDED_BY(mutex_) = 1;
  std::vector<Loop*> loops_ ABSL_GUARDED_BY(mutex_);  // with iterations that have not begun
  bool stopped_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> started_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace grapevine
