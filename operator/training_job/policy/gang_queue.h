#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/clock.h"
#include "operator/controller/reconciler.h"

namespace grapevine::training_job {

// What a job needs of the cluster's room, and what it has. All counts are pods.
struct Need {
  std::string created;  // of the job, RFC 3339
  int32_t minimum = 1;
  int32_t held = 0;       // active ones that have room
  int32_t leaving = 0;    // being deleted, with a node
  bool stuck = false;     // it is below its minimum, and its other pods get no room
  bool trains = false;    // it has its minimum of members
  bool can_give = false;  // it may give its pods back
};

// Keeps jobs from each holding a part of the room while none of them trains.
//
// Among the stuck jobs, the oldest one whose minimum fits into the pods that they hold together has
// the turn. The others give their pods back until it trains. A job alone keeps its pods, and so
// does one that holds none: they may still get room from an autoscaler or a queue.
//
// Only the scheduler knows whether one job's room suits another. Other pods may also take it. So a
// turn that does not help ends too. Its job is passed over for a while, and then comes after those
// with fewer turns in vain.
//
// Pure logic. A report costs time in proportion to the jobs that do not train. Thread-compatible.
class Turns {
 public:
  // A turn begins once the same job has been due for this long: a scheduler places pods one by one.
  static constexpr Duration kSettle = 5s;
  // It ends this long after the others' pods are gone. This is longer than kRefusedPause.
  static constexpr Duration kPatience = 45s;
  static constexpr Duration kLongest = 600s;  // it also ends if their pods never go
  // A job is passed over for this long after a turn in vain, and twice as long after each more.
  static constexpr Duration kFirstPassOver = 30s;
  static constexpr int kMostDoublings = 9;

  // Notes what `job` needs now; nullopt: nothing. Returns the job that it must give way to, if any.
  // Time only passes with reports, so jobs that are stuck or give way must repeat theirs.
  std::optional<controller::Request> Report(const controller::Request& job,
                                            const std::optional<Need>& need, Time now);

 private:
  struct Waiter {
    Need need;
    bool gives = false;
    int turns_in_vain = 0;
    Time passed_over_until{};
  };
  struct Turn {
    controller::Request job;
    Time due_since{};
    bool begun = false;
    Time freed_at{};  // when the others last had pods
  };

  void Note(const controller::Request& job, const std::optional<Need>& need);
  std::optional<controller::Request> WhoIsDue(Time now) const;
  void Choose(Time now);
  void Continue(Time now);
  void End();

  std::map<controller::Request, Waiter> waiters_;  // jobs that want pods and do not train
  std::optional<Turn> turn_;                       // of one of them
};

}  // namespace grapevine::training_job
