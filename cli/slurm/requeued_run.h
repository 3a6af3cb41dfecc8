#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/files/job_file.h"
#include "cli/files/run_folder.h"
#include "cli/output/message_format.h"

// Slurm starts a requeued job's batch script from its beginning. Each `grapevine run` leaves a
// record in its folder, by which it finds that folder again. Step ids do not identify a run,
// because a script may skip steps or start them in parallel.
namespace grapevine::slurm {

// One `grapevine run` in a Slurm job.
struct SlurmRun {
  std::string job;                               // with its cluster; part of a file name
  int restarts = 0;                              // of the job
  std::string job_start;                         // differs for each restart; empty: unknown
  std::string command;                           // a hash
  std::map<std::string, std::string> variables;  // hashes of their values, by name
};

// Fills `command` and `variables`, without those that Slurm sets for a step. `task` is the rank:
// the tasks of a step may each train their own job.
SlurmRun DescribeSlurmRun(const files::JobFileOptions& options, int task,
                          const std::vector<std::string>& environment);

// AlreadyExists if the folder has a record of this restart, and Unavailable for other errors.
absl::Status RecordSlurmRun(const SlurmRun& run, const files::RunFolder& folder);

struct EarlierRun {
  std::string uid;                  // empty: the job had not started this run
  std::vector<std::string> others;  // if so, its other runs that have not been resumed
  std::set<std::string> changed;    // otherwise, the variables that differ from its first start
};

// Finds the run in `checkpoints` that `run` repeats, and records `run` in its folder. That is the
// oldest one of this job that has the same command and has not been resumed since the last restart.
// If runs with this command differed in some variables, such as a seed, these must match too.
// Unavailable if a record cannot be read or written.
absl::StatusOr<EarlierRun> ClaimEarlierRun(const SlurmRun& run, const std::string& checkpoints);

output::Message RequeueMessage(const EarlierRun& earlier);

}  // namespace grapevine::slurm
