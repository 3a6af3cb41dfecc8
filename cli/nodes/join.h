#pragma once

#include <signal.h>

#include <optional>
#include <string>

#include "cli/nodes/join_credentials.h"
#include "cli/output/script_output.h"

namespace grapevine::nodes {

// The command line of `grapevine join`; its --help explains each option.
struct JoinOptions {
  JoinCredentials credentials;  // empty: read from ~/.grapevine
  std::string key;              // names that file: a step of Slurm; empty: the working folder
  std::optional<int> workers;
  std::optional<int> gpus_per_worker;  // nullopt: as in the head's job
  std::string dataset_path;
  std::string ports;
  bool wait = false;
  output::OutputMode output = output::OutputMode::kChief;
};

// Adds this node's workers to a job, until it is over. Returns the exit status. REQUIRES: `signals`
// are blocked in every thread. The first makes the workers leave, a second Ctrl-C kills them.
int Join(const JoinOptions& options, const sigset_t& signals);

}  // namespace grapevine::nodes
