#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/worker_health.h"
#include "base/clock.h"

namespace grapevine::training_job {

// "digits-1-0 on node a is suspect (Stalled): no progress for 60 s".
std::string DescribeHealth(const api::UnhealthyWorker& worker);

// The message of the condition WorkerWarning ends with a list of unhealthy workers, if there are
// any. The list begins with these words, which `grapevine submit` looks for too.
inline constexpr char kUnhealthyWorkersHeading[] = "unhealthy workers: ";
// Returns such a message without that list.
std::string WithoutUnhealthyWorkers(const std::string& message);

// Finds the changes of state to report, as events or as lines of output. Thread-compatible.
class HealthReports {
 public:
  // Limit for a worker that alternates between Suspect and Recovered for one reason. Once the
  // period is over, its current state is reported.
  static constexpr int kMostPerPeriod = 4;
  static constexpr Duration kPeriod = 600s;

  struct Report {
    bool warning = false;
    std::string reason;
    std::string text;
  };

  // Returns a report for each entry that is new, or whose state differs from the reported one.
  std::vector<Report> Update(const std::vector<api::UnhealthyWorker>& workers, Time now);

 private:
  struct Reported {
    std::string state;
    Time period_start{};
    int count = 0;  // in this period
  };

  std::map<std::pair<api::MemberId, std::string>, Reported> reported_;  // by member and reason
};

}  // namespace grapevine::training_job
