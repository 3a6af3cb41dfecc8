#pragma once

#include <optional>

#include "base/clock.h"
#include "cli/output/message_format.h"
#include "operator/coordinator/job_stats.h"

namespace grapevine::console {

// Says what a job that is slow to stop is waiting for, and how to end it. Thread-compatible.
class StopNotice {
 public:
  static constexpr Duration kFirstAfter = 5s;
  static constexpr Duration kPeriod = 60s;

  // Call this several times a second while the job is stopping. Returns a message when one is due.
  std::optional<output::Message> Tick(const coordinator::JobStats& stats, Time now);

 private:
  std::optional<Time> due_;
};

}  // namespace grapevine::console
