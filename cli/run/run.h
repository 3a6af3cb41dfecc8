#pragma once

#include <signal.h>

#include <optional>
#include <string>

#include "cli/files/job_file.h"
#include "cli/output/script_output.h"
#include "cli/slurm/task.h"

namespace grapevine::cli {

// The command line of `grapevine run`; its --help explains each option.
struct RunOptions {
  files::JobFileOptions job;
  std::optional<int> gpus_per_worker;
  std::string events;
  std::string report;  // empty: none
  std::string resume;  // uid; empty: a new job
  std::string requeue_name;
  std::string metrics = "127.0.0.1:0";
  std::string profile;  // folder; empty: none
  std::optional<std::string> listen;
  std::string ports;
  output::OutputMode output = output::OutputMode::kChief;
  slurm::Task task;  // from the environment
};

// Trains the job with processes as workers, and shows it until it is over. Returns the exit status.
// REQUIRES: `signals` are blocked in every thread. See local::StopSignals for their effect.
int Run(const RunOptions& options, const sigset_t& signals);

}  // namespace grapevine::cli
