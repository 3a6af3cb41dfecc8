#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cli/files/run_folder.h"
#include "cli/files/run_record.h"

namespace grapevine::files {

inline constexpr size_t kShownId = 8;  // characters
inline constexpr char kCrashedState[] = "Crashed";
inline constexpr char kUnknownState[] = "Unknown";

// All that a run's folder has now.
struct StoredRun {
  RunFolder folder;
  // Its state is "Crashed" if the run has ended without writing that. Without a readable record it
  // has only a time and a state: "Running", "Unknown" or "Damaged".
  RunRecord record;
  absl::Status problem;  // why the record or the folder cannot be read; Ok if there is no record
  bool running = false;  // its process still lives
  std::vector<std::string> checkpoints;  // see RunFolder::Checkpoints
  // False for a folder that a user has copied checkpoints or a record to.
  bool is_own_folder = true;
  std::string named_file;  // the checkpoint by whose path it was found; empty: none

  // The name, or else the beginning of the id.
  std::string Title() const;
  std::string StillRunning() const;  // the message, with its remedies
  // `named_file`, or else the newest one: that with the most samples, as a job chooses. Reads their
  // headers. NotFound if it has none.
  absl::StatusOr<std::string> Checkpoint() const;
  // False if it was found by the path of a checkpoint that is not its newest.
  bool MeansNewest() const;
};

StoredRun ReadRun(const RunFolder& folder);

// The runs in the folder `checkpoints`, the one that was started last at the end. Errors are those
// of ListFolder.
absl::StatusOr<std::vector<StoredRun>> ListRuns(const std::string& checkpoints);

// `run` is a name, an id or at least four characters of one; the path of a run's folder or of one
// of its checkpoints; or FOLDER/NAME for a run that is not in `checkpoints`. Empty: the run that
// was started last. NotFound has the nearest name, and InvalidArgument the runs that all match.
absl::StatusOr<StoredRun> FindRun(const std::string& run, const std::string& checkpoints);

// For deleting: `run` is a whole name or id, also after FOLDER/, or the path of a run's own folder.
// A word without a slash is not tried as a path, unless it is an id.
absl::StatusOr<StoredRun> FindExactRun(const std::string& run, const std::string& checkpoints);

// What a user in the working folder types for a run, quoted for a shell.
std::string ArgumentFor(const RunFolder& folder, const std::string& name);
// As they are typed into a shell.
std::string ShellWords(const std::vector<std::string>& words);

}  // namespace grapevine::files
