#pragma once

#include <signal.h>

#include <optional>
#include <string>
#include <vector>

#include "cli/files/job_file.h"
#include "cli/output/message_format.h"
#include "cli/slurm/task.h"

namespace grapevine::cli {

// The command line of `grapevine run`; its --help explains each option.
struct RunOptions {
  files::JobFileOptions job;
  std::string name;  // empty: the run's earlier one, or a new one
  std::optional<int> gpus_per_worker;
  std::string events;
  std::string report;      // empty: none
  std::string resume;      // as for files::FindRun; empty: a new job
  bool unchanged = false;  // it resumes with its recorded command and settings
  bool restarts = false;   // `resume` is the uid of a run without a checkpoint
  std::string from;        // as for files::FindRun; empty: the script's or the seed's weights
  std::string requeue_name;
  std::string metrics;  // empty: a free port on loopback
  std::string profile;  // folder; empty: none
  std::optional<std::string> listen;
  std::string ports;
  std::string output;                     // see output::OutputModeNamed
  slurm::Task task;                       // from the environment
  std::vector<output::Message> messages;  // shown when the job starts
};

// Trains the job with processes as workers, and shows it until it is over. Returns the exit status.
// REQUIRES: `signals` are blocked in every thread. See local::StopSignals for their effect.
int Run(const RunOptions& options, const sigset_t& signals);

}  // namespace grapevine::cli
