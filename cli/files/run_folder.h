#pragma once

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"

namespace grapevine::files {

// Whether `name` has the form of a job's UID. A folder with another name is never a run's.
bool IsUid(std::string_view name);

// The folder of one job, <checkpoint path>/<uid>, with its checkpoints and logs. A job without
// checkpoints has one in the system's temporary folder. run_deletion.cc lists all files that a run
// writes there. Immutable.
class RunFolder {
 public:
  // Creates the folder and logs(), unless they exist. InvalidArgument if that fails, and
  // Unavailable if the folder cannot be listed.
  static absl::StatusOr<RunFolder> Create(const std::string& checkpoints, const std::string& uid);

  RunFolder() = default;
  explicit RunFolder(std::string path) : path_(std::move(path)) {}

  const std::string& path() const { return path_; }
  std::string uid() const { return std::filesystem::path(path_).filename(); }
  std::string parent() const { return std::filesystem::path(path_).parent_path(); }
  std::string logs() const { return path_ + "/logs"; }
  std::string lock_file() const { return path_ + "/.lock"; }
  std::string record_file() const { return path_ + "/grapevine-run.json"; }  // see run_record.h
  std::string output_file() const { return path_ + "/output.log"; }  // what `grapevine run` printed
  // Written by `grapevine run --listen`; see nodes/head_state.h.
  std::string head_state_file() const { return path_ + "/machines.json"; }
  // Has the web UI's address with its token. `grapevine submit` leaves out files named *.key.
  std::string web_token_file() const { return path_ + "/web-ui.key"; }

  // Whether it had a checkpoint at Create. The job must then not start from the seed.
  bool resumes() const { return resumes_; }

  // The files, oldest first. Those that a user has named come before those that a job has. Errors
  // are those of ListFolder.
  absl::StatusOr<std::vector<std::string>> Checkpoints() const;
  // Unavailable if the volume fails. Does not retry.
  absl::StatusOr<bool> HasCheckpoint() const;
  // The text of head_state_file(); nullopt if there is none. Unavailable if the volume keeps
  // failing.
  absl::StatusOr<std::optional<std::string>> ReadHeadState() const;
  // Where KeepFirstWeights puts `source`.
  std::string FirstWeightsFile(const std::string& source) const;
  // Links or copies the checkpoint of --from and its frozen tensors into this folder. The other
  // run may then delete them.
  absl::Status KeepFirstWeights(const std::string& source) const;
  // The `source` of the last KeepFirstWeights, if that has finished and the folder may be read;
  // otherwise empty. Unavailable if the volume keeps failing.
  absl::StatusOr<std::string> KeptSource() const;
  // Records the job's algorithm, and returns the one recorded before --resume; empty if none.
  std::string RecordAlgorithm(const std::string& algorithm) const;
  // Records and returns the world size of a script's job: that of its first start if it resumes,
  // else `asked`, else `workers`, else that of an earlier start. `workers` is nullopt if it is not
  // known how many will join. InvalidArgument if there is none, or if `asked` differs from the
  // first.
  absl::StatusOr<int> RecordWorldSize(std::optional<int> asked, std::optional<int> workers) const;

 private:
  std::string path_;
  bool resumes_ = false;
};

// Returns `resume`, or a new uid if that is empty. InvalidArgument if the job to resume has neither
// a checkpoint nor a head state file in `checkpoints`; Unavailable if the volume keeps failing.
absl::StatusOr<std::string> ChooseUid(const std::string& resume, const std::string& checkpoints);

// Creates the folder of --profile, unless it exists, and returns its absolute path. InvalidArgument
// if it is not writable.
absl::StatusOr<std::string> MakeProfileFolder(const std::string& path);

}  // namespace grapevine::files
