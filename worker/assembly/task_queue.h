#pragma once

#include <functional>
#include <thread>
#include <utility>

#include "base/inbox.h"

namespace grapevine::worker {

// Runs slow work on a thread of its own, one task after the other. Thread-safe.
class TaskQueue {
 public:
  TaskQueue() : thread_([this] { Run(); }) {}
  ~TaskQueue() { Stop(); }

  // Drops what has not begun, waits for the task under way and ends the thread. Idempotent; not
  // from an task.
  void Stop() {
    waiting_.Close();
    if (thread_.joinable()) thread_.join();
  }

  // Dropped after Stop.
  void Post(std::function<void()> task) { waiting_.Put(std::move(task)); }

 private:
  void Run() {
    while (const auto task = waiting_.TakeOne()) (*task)();
  }

  Inbox<std::function<void()>> waiting_;
  std::thread thread_;
};

}  // namespace grapevine::worker
