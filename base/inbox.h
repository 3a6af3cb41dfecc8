#pragma once

#include <deque>
#include <functional>
#include <future>
#include <memory>
#include <optional>
#include <utility>

#include "absl/base/thread_annotations.h"
#include "base/mutex.h"

namespace grapevine {

// Tasks that any thread puts in and one thread takes out, in order. Put wakes that thread only if
// it waits in TakeOne; if it waits elsewhere, the caller of Put must wake it. Thread-safe.
template <typename Task>
class Inbox {
 public:
  // Returns false, and drops the task, after Close.
  bool Put(Task task) {
    MutexLock lock(mutex_);
    if (closed_) return false;
    tasks_.push_back(std::move(task));
    changed_.NotifyOne();
    return true;
  }

  std::deque<Task> TakeAll() {
    MutexLock lock(mutex_);
    return std::exchange(tasks_, {});
  }

  // Waits for a task. nullopt after Close.
  std::optional<Task> TakeOne() {
    MutexLock lock(mutex_);
    while (tasks_.empty() && !closed_) changed_.Wait(mutex_);
    if (tasks_.empty()) return std::nullopt;
    std::optional<Task> first(std::move(tasks_.front()));
    tasks_.pop_front();
    return first;
  }

  // Returns the tasks that are left. The caller destroys them without the lock: they may call Put.
  std::deque<Task> Close() {
    MutexLock lock(mutex_);
    closed_ = true;
    changed_.NotifyAll();
    return std::exchange(tasks_, {});
  }

  bool closed() const {
    MutexLock lock(mutex_);
    return closed_;
  }

 private:
  mutable Mutex mutex_;
  CondVar changed_;
  std::deque<Task> tasks_ ABSL_GUARDED_BY(mutex_);
  bool closed_ ABSL_GUARDED_BY(mutex_) = false;
};

// Waits until `thread.Post` has run the task on that thread, or has dropped it.
void PostAndWait(auto& thread, const std::function<void()>& task) {
  // If the task is dropped, so is the promise, which also ends the wait.
  auto done = std::make_shared<std::promise<void>>();
  const std::future<void> end = done->get_future();
  thread.Post([&task, done = std::move(done)] {
    task();
    done->set_value();
  });
  end.wait();
}

}  // namespace grapevine
