#pragma once

#include <optional>
#include <set>
#include <string>

#include "api/training_job.h"
#include "base/clock.h"
#include "nlohmann/json.hpp"
#include "operator/topology/job_stats.h"
#include "operator/topology/snapshot.h"

namespace grapevine::page {

// A job at one moment.
struct JobNow {
  api::TrainingJob job;
  topology::JobStats stats;
  topology::Snapshot hub;
  Time at{};  // of the hub's clock
  // Pods that were slowed down on purpose. nullopt: a member's speed tells.
  std::optional<std::set<std::string>> slowed;
};

// Described in docs/monitoring.md. What is not known is left out; figures have four digits. Pure.
nlohmann::json SummaryJson(const JobNow& now);  // a line in the list of jobs
nlohmann::json JobJson(const JobNow& now);      // the same, with its members and graph

// A member that left stays in JobJson for this long, so that people see who it was.
inline constexpr Duration kFarewell = 3s;

}  // namespace grapevine::page
