#pragma once

#include <functional>
#include <thread>
#include <utility>

#include "base/inbox.h"

namespace grapevine::assembly {

// Runs slow work on a thread of its own, one errand after the other. Thread-safe.
class Errands {
 public:
  Errands() : thread_([this] { Run(); }) {}
  ~Errands() { Stop(); }

  // Drops what has not begun, waits for the errand under way and ends the thread. Idempotent; not
  // from an errand.
  void Stop() {
    waiting_.Close();
    if (thread_.joinable()) thread_.join();
  }

  // Dropped after Stop.
  void Post(std::function<void()> errand) { waiting_.Put(std::move(errand)); }

 private:
  void Run() {
    while (const auto errand = waiting_.TakeOne()) (*errand)();
  }

  Inbox<std::function<void()>> waiting_;
  std::thread thread_;
};

}  // namespace grapevine::assembly
