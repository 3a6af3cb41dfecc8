#pragma once

#include <atomic>
#include <chrono>
#include <memory>
#include <string>
#include <thread>
#include <tuple>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mutex.h"
#include "fmt/format.h"
#include "worker/assembly/task_queue.h"
#include "worker/checkpoint/event_file.h"

namespace grapevine::worker {

// Writes a job's curves on a thread of its own, so that a volume that hangs holds up nothing else.
// Thread-compatible.
class CurveWriter {
 public:
  // Drops the points if the volume is far behind.
  void Write(const topology::v1::WriteCurves& request) {
    if (shared_->waiting_points > kMostWaitingPoints && !request.restarts() &&
        !request.new_file()) {
      return shared_->NoteLoss(request, "the volume is too slow");
    }
    shared_->waiting_points += request.points_size();
    tasks_->Post([shared = shared_, request] {
      const absl::Status status = shared->file.Append(request, std::chrono::system_clock::now());
      if (!status.ok()) shared->NoteLoss(request, std::string(status.message()));
      shared->waiting_points -= request.points_size();
    });
  }

  // Why points were first lost; empty if none were. Thread-safe.
  std::string warning() const {
    MutexLock lock(shared_->mutex);
    return shared_->warning;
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
    void NoteLoss(const topology::v1::WriteCurves& request, const std::string& why) {
      MutexLock lock(mutex);
      if (!warning.empty()) return;
      warning = fmt::format("cannot write curves to {}: {}", request.folder(), why);
      LogWarn("{}", warning);
    }

    checkpoint::EventFile file;  // used only by tasks
    std::atomic<int> waiting_points = 0;
    Mutex mutex;
    std::string warning ABSL_GUARDED_BY(mutex);
  };

  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  std::unique_ptr<TaskQueue> tasks_ = std::make_unique<TaskQueue>();
};

}  // namespace grapevine::worker
