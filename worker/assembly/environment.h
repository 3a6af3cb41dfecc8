#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace grapevine::worker {

// Settings from the environment, which operator/training_job/make_pod and operator/assembly set.
struct Environment {
  std::string coordinator;  // GRAPEVINE_HUB, host:port
  std::string name_space;   // GRAPEVINE_NAMESPACE
  std::string job;          // GRAPEVINE_JOB
  std::string pod;          // GRAPEVINE_POD
  std::string pod_uid;      // GRAPEVINE_POD_UID
  std::string listen;       // GRAPEVINE_LISTEN, for peers; default 127.0.0.1:0
  std::string advertise;    // GRAPEVINE_ADVERTISE, host that peers dial; default that of listen
  std::string metrics;      // GRAPEVINE_METRICS, host:port; default 127.0.0.1:0
  std::string trusted;      // GRAPEVINE_TRUSTED, PEM; empty: links are in clear
  std::string token;        // GRAPEVINE_TOKEN, file; empty: exchanges are in clear
  std::string gpu;        // GRAPEVINE_GPU, what has requested a GPU for the worker; empty: nothing
  std::string dataset;    // GRAPEVINE_DATASET, its folder on this machine; empty: as in the spec
  std::string stop_file;  // GRAPEVINE_STOP_FILE, not empty while `grapevine run` stops the job
  bool dials_only = false;         // GRAPEVINE_ADVERTISE is "none": peers cannot connect to it
  bool lacks_checkpoints = false;  // GRAPEVINE_CHECKPOINTS is "none": it does not see their folder
  bool joined = false;             // GRAPEVINE_MACHINE is set: its machine has joined a run
  int threads = 1;                 // GRAPEVINE_THREADS; see JobPartsOptions
};

// InvalidArgument names all variables that are missing, or else the first that is wrong and what is
// allowed.
absl::StatusOr<Environment> ReadEnvironment();

}  // namespace grapevine::worker
