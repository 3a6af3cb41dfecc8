#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "api/training_job.h"
#include "base/clock.h"
#include "nlohmann/json.hpp"
#include "operator/coordinator/job_stats.h"
#include "operator/coordinator/snapshot.h"

namespace grapevine::web {

// A worker's process that has ended with an error.
struct Crash {
  std::string pod;
  std::string error;  // the end of its output
  std::string log;    // the file
};

// What only `grapevine run` knows.
struct LocalRun {
  std::set<std::string> slowed;  // pods, on purpose
  std::set<std::string> killed;  // likewise
  std::string resume_command;
  std::optional<Crash> last_crash;
};

// A job at one moment.
struct JobNow {
  api::TrainingJob job;
  coordinator::JobStats stats;
  coordinator::Snapshot coordinator;
  Time at{};                      // of the coordinator's clock
  std::vector<std::string> pods;  // that are pending or run
  std::optional<LocalRun> run;
  // Messages may quote a script, a spec or a path. For readers without a credential, the JSON has
  // their reasons instead, and the kubectl command that shows them. It also lacks paths, and
  // numbers that a script has named.
  bool is_public = false;
};

// Described in docs/reference/metrics.md. What is not known is left out; numbers have four digits.
// Pure.
nlohmann::json SummaryJson(const JobNow& now);  // a line in the list of jobs
nlohmann::json JobJson(const JobNow& now);      // the same, with its members and graph

bool IsOver(const nlohmann::json& job);  // by its state

// A member that left stays in JobJson for this long, so that people see who it was.
inline constexpr Duration kFarewell = 3s;

}  // namespace grapevine::web
