#include "base/thread_pool.h"

#include <algorithm>
#include <iterator>

namespace grapevine {

struct ThreadPool::Loop {
  const std::function<void(int64_t)>& body;
  const int64_t count;
  int64_t next = 0;
  int64_t done = 0;
};

ThreadPool::ThreadPool(int threads) { SetThreads(threads); }

ThreadPool::~ThreadPool() {
  std::vector<std::thread> started;
  {
    MutexLock lock(mutex_);
    stopped_ = true;
    started.swap(started_);
    has_work_.NotifyAll();
  }
  for (std::thread& thread : started) thread.join();
}

int ThreadPool::threads() const {
  MutexLock lock(mutex_);
  return threads_;
}

void ThreadPool::SetThreads(int threads) {
  MutexLock lock(mutex_);
  threads_ = std::max(threads, 1);
}

void ThreadPool::ParallelFor(int64_t count, const std::function<void(int64_t)>& body) {
  if (count <= 1 || threads() == 1) {
    for (int64_t i = 0; i < count; ++i) body(i);
    return;
  }
  Loop loop{.body = body, .count = count};
  MutexLock lock(mutex_);
  while (std::ssize(started_) + 1 < std::min<int64_t>(threads_, count)) {
    started_.emplace_back(&ThreadPool::Work, this, static_cast<int>(started_.size()) + 1);
  }
  loops_.push_back(&loop);
  has_work_.NotifyAll();
  while (loop.next < count) RunIterationLocked(loop);
  while (loop.done < count) loop_done_.Wait(mutex_);
}

void ThreadPool::Work(int index) {
  MutexLock lock(mutex_);
  while (!stopped_) {
    if (loops_.empty() || index >= threads_) {
      has_work_.Wait(mutex_);
    } else {
      RunIterationLocked(*loops_[index % loops_.size()]);
    }
  }
}

void ThreadPool::RunIterationLocked(Loop& loop) {
  const int64_t i = loop.next++;
  if (loop.next == loop.count) std::erase(loops_, &loop);
  mutex_.Unlock();
  loop.body(i);
  mutex_.Lock();
  if (++loop.done == loop.count) loop_done_.NotifyAll();
}

}  // namespace grapevine
