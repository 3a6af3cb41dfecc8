#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/files/job_file.h"
#include "cli/files/run_folder.h"
#include "cli/output/message_format.h"
#include "cli/slurm/task.h"

// Slurm starts a requeued job's batch script from its beginning. Each `grapevine run` leaves a
// record in its folder, by which it finds that folder again. Step ids do not identify a run,
// because a script may skip steps or start them in parallel.
namespace grapevine::slurm {

// One `grapevine run` in a Slurm job.
struct SlurmRun {
  std::string job;                              // with its cluster; part of a file name
  int restarts = 0;                             // of the job
  std::string job_start;                        // differs for each restart; empty: unknown
  std::string command;                          // a hash
  std::string name;                             // a hash of --requeue-name; empty: none
  std::map<std::string, std::string> settings;  // hashes of their values, by name
  // Variables are recorded only as hashes with this secret, since they may hold passwords. Empty:
  // they are not recorded.
  std::string key;
  std::vector<std::string> environment;  // NAME=VALUE, without what is set for each step
};

// Fills all but `job_start` and `key`. `settings` are the parts of the command that may also change
// with a restart, such as the name of the report.
SlurmRun DescribeSlurmRun(const Task& task, const files::JobFileOptions& options,
                          const std::string& name,
                          const std::map<std::string, std::string>& settings);

// The secret for SlurmRun::key, which is made at the first call and then stays. It is kept in the
// user's private folder `home` (empty: there is none), so that it is not shared with the results.
// If other nodes may not see that folder, it is also kept in `checkpoints`, beside the folders of
// the runs. Empty if it can be stored in neither.
std::string RequeueKey(const std::string& home, const std::string& checkpoints);

// AlreadyExists if the folder has a record of this restart, and Unavailable for other errors.
absl::Status RecordSlurmRun(const SlurmRun& run, const files::RunFolder& folder);

struct EarlierRun {
  std::string uid;  // empty: training starts from the beginning
  std::optional<output::Message> message;
};

// Finds the run in `checkpoints` that `run` repeats, and records `run` in its folder. That is the
// first one of this job that has the same command and name, and has not been resumed since the last
// restart. If such runs differed in a setting or a recorded variable, it must match too. If several
// match and their variables cannot be compared, none is resumed.
//
// 0.4.0 had no names, and recorded variables without a key.
//
// Unavailable if the job was requeued, and a record cannot be read or written.
absl::StatusOr<EarlierRun> ClaimEarlierRun(const SlurmRun& run, const std::string& checkpoints);

}  // namespace grapevine::slurm
