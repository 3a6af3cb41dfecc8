#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/clock.h"
#include "cli/files/report.h"
#include "cli/files/run_folder.h"
#include "cli/files/run_record.h"

namespace grapevine::files {

// Keeps the record of a run up to date, for the process that has its RunLock. Thread-compatible.
class RunRecorder {
 public:
  static constexpr Duration kPeriod = 5s;  // between two calls of Update, at most

  // `is_new`: this process has created the folder.
  RunRecorder(RunFolder folder, bool is_new);

  // The record that the folder had before this start.
  const absl::StatusOr<RunRecord>& earlier() const { return earlier_; }

  // Names the run and the folder of its curves, and writes its first record. Without a name in
  // `start`, a resumed run keeps its own, and another one gets `job` and a number. InvalidArgument
  // if the name is taken, or if the folder's record is of a later release. A record that cannot be
  // read or written is reported by Update.
  absl::Status Begin(RunRecord start, const std::string& job);
  // Undoes the start of a run that could not begin: removes a new folder, or restores the record.
  void Abandon();

  const RunRecord& record() const { return record_; }
  void NoteWarning(const std::string& warning) { files::NoteWarning(warning, record_); }
  // These return a failure only the first time.
  absl::Status Update(const Outcome& outcome, int workers);
  absl::Status End(const Outcome& outcome);

 private:
  // Whether the folder may have a record that could not be read, and so must not be replaced.
  bool IsUnreadable() const { return !is_new_ && absl::IsUnavailable(earlier_.status()); }
  void RenameCurves(const std::string& before, const std::string& name) const;
  absl::Status Write(RunRecord record) const;
  absl::Status WriteNow();
  absl::Status FirstFailure(const absl::Status& status);

  const RunFolder folder_;
  const bool is_new_;
  const absl::StatusOr<RunRecord> earlier_;
  RunRecord record_;
  bool has_failed_ = false;
};

// The commit of the working folder's git repository, with "-dirty" if tracked files differ from it,
// or may do so. Empty if there is none.
std::string CommitOfWorkingFolder();

}  // namespace grapevine::files
