#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "nlohmann/json.hpp"
#include "operator/coordinator/job_stats.h"

namespace grapevine::files {

// A key or an entry of --events, and its effect. Times are in seconds; nullopt if it did not
// happen, or cannot, as for an event that does not change the membership.
struct EventRecord {
  std::string what;
  std::optional<double> at;               // since the job was submitted; nullopt: it never fired
  std::optional<double> noticed_after;    // from firing to the membership change that it caused
  std::optional<double> published_after;  // from there until all workers had their new neighbours
};

enum class JobResult { kSucceeded, kFailed, kStopped };
// "Succeeded", "Failed" or "Stopped".
const char* ToString(JobResult result);

struct Outcome {
  std::string job;
  std::string name;  // of the run
  std::string uid;
  std::string algorithm;  // ADPSGD, AllReduce, ...
  JobResult result = JobResult::kFailed;
  std::string reason;           // of Failed: InvalidCheckpoint, ...; empty otherwise
  std::string message;          // why it failed; empty otherwise
  std::string warning;          // what is doubtful about a success; empty for nothing
  double seconds = 0;           // since the job was submitted
  double training_seconds = 0;  // from the first member to the end of the samples
  std::vector<EventRecord> events;
  std::vector<api::UnhealthyWorker> unhealthy_workers;
  std::string diverged;  // why; empty if the job has not diverged
  coordinator::JobStats stats;
};

// What --report writes. Unknown numbers are null; accuracy is a fraction.
nlohmann::json ReportJson(const Outcome& outcome);

// InvalidArgument unless a report can be written there. Call this before hours of training, not
// after.
absl::Status CheckReportPath(const std::string& path);

// Writes to a file next to `path`, then renames it: a reader never sees half a report.
absl::Status WriteReport(const std::string& path, const nlohmann::json& report);

}  // namespace grapevine::files
