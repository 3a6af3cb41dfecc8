#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/clock.h"
#include "operator/controller/reconciler.h"

namespace grapevine::training_job {

// The capacity that a job needs, and what it has. All counts are pods.
struct GangDemand {
  std::string created;  // of the job, RFC 3339
  int32_t minimum = 1;
  int32_t held = 0;      // active pods that hold capacity
  int32_t leaving = 0;   // being deleted, with a node
  bool blocked = false;  // it is below its minimum, and there is no capacity for its other pods
  bool trains = false;   // it has its minimum of ready workers
  bool can_give_way = false;  // it may release its pods
};

// Prevents the deadlock in which several jobs each hold part of the capacity and none can train.
//
// The oldest blocked job gets a reservation, if the pods of all blocked jobs would cover its
// minimum. The others release their pods until it trains. If only one job is blocked, it keeps its
// pods, and a job that holds no capacity keeps its pending pods: an autoscaler or a queue may still
// admit them.
//
// The released capacity may not fit the job, or other pods may take it, so a reservation times out.
// Its job then backs off, and afterwards ranks behind jobs with fewer failed reservations.
//
// Pure logic. A report costs time in proportion to the jobs that do not train. Thread-compatible.
class GangQueue {
 public:
  // A reservation begins once the same job has been next in line for this long, because a scheduler
  // places pods one by one.
  static constexpr Duration kDebounce = 5s;
  // It ends this long after the other jobs' pods are gone. This is longer than kRefusedPause.
  static constexpr Duration kStartTimeout = 45s;
  static constexpr Duration kMaxReservation = 600s;  // in case their pods never go
  // The backoff after a failed reservation; it doubles with each further one.
  static constexpr Duration kFirstBackoff = 30s;
  static constexpr int kMostDoublings = 9;

  // Records the demand of `job`; nullopt: none. Returns the job that it must give way to, if any.
  // Timeouts are only checked here, so jobs that are blocked or give way must report repeatedly.
  std::optional<controller::Request> Report(const controller::Request& job,
                                            const std::optional<GangDemand>& demand, Time now);

 private:
  struct Waiter {
    GangDemand demand;
    bool gives = false;
    int failed_reservations = 0;
    Time backoff_until{};
  };
  struct Reservation {
    controller::Request job;
    Time due_since{};
    bool begun = false;
    Time freed_at{};  // when the others last had pods
  };

  void Note(const controller::Request& job, const std::optional<GangDemand>& demand);
  std::optional<controller::Request> NextInLine(Time now) const;
  void Choose(Time now);
  void Continue(Time now);
  void End();

  std::map<controller::Request, Waiter> waiters_;  // jobs that want pods and do not train
  std::optional<Reservation> reservation_;         // of one of them
};

}  // namespace grapevine::training_job
