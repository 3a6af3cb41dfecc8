#pragma once

#include <signal.h>

#include <optional>
#include <string>

#include "cli/nodes/join_credentials.h"

namespace grapevine::nodes {

// The command line of `grapevine join`; docs/run.md says what each means.
struct JoinOptions {
  JoinCredentials credentials;  // empty: read from ~/.grapevine
  std::string key;              // names that file: a step of Slurm; empty: the working folder
  std::optional<int> workers;
  std::optional<int> gpus_per_worker;  // nullopt: as the run's job says
  std::string dataset_path;
  std::string ports;
};

// Adds this machine's workers to a run, until that is over. Returns the exit status. REQUIRES:
// `signals` are blocked in every thread. The first one lets the workers leave in order, a second
// one kills them.
int Join(const JoinOptions& options, const sigset_t& signals);

}  // namespace grapevine::nodes
