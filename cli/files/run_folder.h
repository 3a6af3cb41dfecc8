#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace grapevine::files {

// The folder of one run, <checkpoint path>/<uid>: its checkpoints, which the workers write, and its
// logs. A run without checkpoints has one in the system's folder for temporary files.

inline constexpr char kMachinesFile[] = "machines.json";  // of a run that listens for machines

// Returns `resume`, or a new uid if that is empty. InvalidArgument if the run to resume has left
// neither a checkpoint nor that file in `checkpoints`.
absl::StatusOr<std::string> ChooseUid(const std::string& resume, const std::string& checkpoints);

// Makes the folder for the logs and returns its path. InvalidArgument when it cannot be made.
absl::StatusOr<std::string> MakeLogFolder(const std::string& checkpoints, const std::string& uid);

// Notes in the folder with which algorithm the run trains. Returns the one noted there before, by
// the run that this one resumes; empty if there is none.
std::string NoteAlgorithm(const std::string& log_folder, const std::string& algorithm);

// Makes the folder that --profile names, unless it exists, and returns its absolute path.
// InvalidArgument if nothing can be written there, so that this is known before anything starts.
absl::StatusOr<std::string> MakeProfileFolder(const std::string& path);

// True if the run that has its logs there has left a checkpoint.
bool HasCheckpoint(const std::string& log_folder);

}  // namespace grapevine::files
