#pragma once

#include <signal.h>

#include <optional>
#include <string>

#include "cli/nodes/join_credentials.h"
#include "cli/output/script_output.h"
#include "cli/slurm/task.h"

namespace grapevine::nodes {

// The command line of `grapevine join`; its --help explains each option.
struct JoinOptions {
  JoinCredentials credentials;  // empty, and no token_file: read from ~/.grapevine
  std::string token_file;
  std::string token_variable;  // the value of GRAPEVINE_JOIN_TOKEN
  // These select the head in ~/.grapevine. If both are empty, it is that of the working folder.
  std::string run;  // a UID, or the id of a Slurm job
  std::string key;  // a step of Slurm
  std::optional<int> workers;
  std::optional<int> gpus_per_worker;  // nullopt: as in the head's job
  std::string dataset_path;
  std::string ports;
  bool wait = false;
  output::OutputMode output = output::OutputMode::kChief;
  slurm::Task task;  // from the environment
};

// Adds this node's workers to a job, until it is over. Returns the exit status. REQUIRES: `signals`
// are blocked in every thread. The first makes the workers leave, a second Ctrl-C kills them.
int Join(const JoinOptions& options, const sigset_t& signals);

}  // namespace grapevine::nodes
