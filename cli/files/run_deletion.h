#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/files/stored_run.h"

namespace grapevine::files {

// What has stayed in the folder of a deleted run, as sorted paths.
struct KeptFiles {
  std::vector<std::string> foreign;  // files, links and whole folders that the run has not written
  std::vector<std::string> needed;   // the frozen tensors of the checkpoints among these
};

// Deletes the files that the run has written, and then the folders that are empty. If the run's
// folder is a link, it is followed, and goes with its target. Links in the folder are not followed.
// InvalidArgument if the run is locked. After Unavailable it is still a run, unless only its
// folder is left.
absl::StatusOr<KeptFiles> DeleteRun(const StoredRun& run);

}  // namespace grapevine::files
