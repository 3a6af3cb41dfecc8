#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/files/report.h"
#include "cli/files/run_folder.h"
#include "nlohmann/json.hpp"

namespace grapevine::files {

inline constexpr char kRunningState[] = "Running";
inline constexpr size_t kMaxRunNameBytes = 100;
inline constexpr size_t kMaxRecordBytes = 16 << 20;

// A start of a run before its latest one.
struct EarlierStart {
  std::string started;
  std::string commit;
  std::vector<std::string> command;
  nlohmann::json settings;  // null: the same as those of the next start

  bool operator==(const EarlierStart&) const = default;
};

// What a run's folder says about the run. docs/reference/output.md describes the fields. It must
// have nothing of the environment that `grapevine run` has inherited. Times are RFC 3339.
struct RunRecord {
  std::string name;
  std::vector<std::string> command;  // after --
  std::string job_file;
  std::string folder;  // the working folder
  std::string commit;
  nlohmann::json settings;  // see JobFile::given
  nlohmann::json options;   // of `grapevine run`, which `grapevine resume` repeats
  std::string host;
  std::string started;
  std::string updated;
  std::string state;  // kRunningState, or a JobResult
  std::string message;
  int workers = 0;  // asked for on this node, and the bounds of that
  int min_workers = 0;
  int max_workers = 0;
  double progress = 0;           // 0 to 1
  nlohmann::json training_loss;  // a number or null
  std::map<std::string, double> result;
  std::vector<std::string> warnings;
  std::vector<EarlierStart> earlier_starts;

  bool operator==(const RunRecord&) const = default;
};

// InvalidArgument unless `name` can be printed, typed after a command, and used as a file name.
absl::Status CheckRunName(const std::string& name);

// The record of a run that is started again as `start` describes.
RunRecord Restarted(RunRecord earlier, RunRecord start);
// For a start that has failed before it trained: the next one repeats `earlier` instead, and
// a success of that still counts.
void TakeBackChanges(const RunRecord& earlier, RunRecord& record);
// Takes the job's progress and result. Those of an earlier start stay until there are new ones.
void NoteProgress(const Outcome& outcome, RunRecord& record);
// Leaves out one that it has already, and keeps the latest ones.
void NoteWarning(const std::string& warning, RunRecord& record);

nlohmann::json ToJson(const RunRecord& record);
// FailedPrecondition if it is of a later release, and DataLoss if it is damaged.
absl::StatusOr<RunRecord> ParseRunRecord(std::string_view text);
// Also NotFound if the folder has none, and Unavailable if it cannot be read. Does not retry.
absl::StatusOr<RunRecord> ReadRunRecord(const RunFolder& folder);

}  // namespace grapevine::files
