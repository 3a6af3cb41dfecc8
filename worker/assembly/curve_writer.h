#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <thread>
#include <tuple>

#include "base/clock.h"
#include "base/log.h"
#include "worker/assembly/task_queue.h"
#include "worker/checkpoint/event_file.h"

namespace grapevine::worker {

// Writes a job's curves on a thread of its own, so that a volume that hangs holds up nothing else.
// Thread-compatible.
class CurveWriter {
 public:
  // Drops the points if the volume is far behind.
  void Write(const topology::v1::WriteCurves& request) {
    if (shared_->waiting_points > kMostWaitingPoints) return;
    shared_->waiting_points += request.points_size();
    tasks_->Post([shared = shared_, request] {
      const absl::Status status = shared->file.Append(request, std::chrono::system_clock::now());
      if (!status.ok()) {
        LogWarn("cannot write curves to {}: {}", request.folder(), std::string(status.message()));
      }
      shared->waiting_points -= request.points_size();
    });
  }

  // Waits until all is written. After `deadline`, the thread is left to end with the process. No
  // call may follow.
  void Finish(const Clock& clock, Time deadline) {
    for (; shared_->waiting_points > 0; std::this_thread::sleep_for(1ms)) {
      if (clock.Now() < deadline) continue;
      std::ignore = tasks_.release();
      return;
    }
  }

 private:
  static constexpr int kMostWaitingPoints = 100'000;

  struct Shared {
    checkpoint::EventFile file;  // used only by tasks
    std::atomic<int> waiting_points = 0;
  };

  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  std::unique_ptr<TaskQueue> tasks_ = std::make_unique<TaskQueue>();
};

}  // namespace grapevine::worker
