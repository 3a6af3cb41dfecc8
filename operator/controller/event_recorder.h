#pragma once

#include <cstdint>
#include <deque>
#include <random>
#include <string>
#include <thread>

#include "absl/base/thread_annotations.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "operator/controller/api_client.h"
#include "operator/controller/event_series.h"

namespace grapevine::controller {

struct EventRecorderOptions {
  std::string controller;  // reportingController: grapevine.dev/operator
  std::string instance;    // reportingInstance: which of its processes
  uint64_t seed = 1;       // for the events' names and the jitter between tries
};

// Writes events (events.k8s.io/v1) on its own thread, so that Record never blocks. An event is
// dropped if the queue is full, or if it cannot be written after kMostTries: nothing relies on
// events. See EventSeries for how repeated events are written. Thread-safe.
class EventRecorder {
 public:
  static constexpr size_t kMaxQueued = 1000;
  static constexpr int kMostTries = 12;

  // `client` and `clock` must outlive it.
  EventRecorder(ApiClient* client, const Clock* clock, EventRecorderOptions options);
  // Tries once to write the queued events, for at most kFlush.
  ~EventRecorder();

  void Record(Event event);

  static constexpr Duration kFlush = 2s;

 private:
  void Run();
  bool TakeNext(Event& event);
  void Write(const EventWrite& write);
  absl::Status TryWrite(const EventWrite& write);
  bool Stopping() const;
  void WaitFor(Duration pause);

  ApiClient* const client_;
  const Clock* const clock_;
  const EventRecorderOptions options_;

  mutable Mutex mutex_;
  CondVar changed_;
  std::deque<Event> queue_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Time give_up_at_ ABSL_GUARDED_BY(mutex_){};
  int64_t dropped_ ABSL_GUARDED_BY(mutex_) = 0;

  EventSeries series_;  // only the thread uses this and all below
  std::mt19937_64 rng_;
  std::thread thread_;
};

}  // namespace grapevine::controller
