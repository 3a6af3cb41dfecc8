#pragma once

#include <signal.h>

#include <string>

#include "base/log.h"

namespace grapevine::worker {

// Blocks, in the calling thread and in those that it makes, the signals that Work waits for.
sigset_t BlockSignals();

// The command line of `grapevine-worker`.
struct WorkOptions {
  LogFormat log_format = LogFormat::kText;
  std::string profile;          // a file; empty: none
  int script_socket = -1;       // to the script that started this process; -1: none did
  std::string package_release;  // of that script's package
  std::string release;          // of this program
};

// Works for the job named in the environment until SIGTERM, SIGINT or the end of the session. With
// a script, which handles signals itself, it works until the script or the session ends. Returns
// the exit status: 0 after an orderly end, 1 if it cannot go on, 2 for bad input. REQUIRES:
// `signals` are those of BlockSignals, and are blocked in every thread.
int Work(const WorkOptions& options, const sigset_t& signals);

}  // namespace grapevine::worker
