#pragma once

#include <signal.h>

#include <string>
#include <vector>

namespace grapevine::assembly {

// The command line of `grapevine operator`. Addresses are host:port.
struct OperateOptions {
  std::string kubeconfig;  // files, separated by colons; empty: $KUBECONFIG, in-cluster, ~/.kube
  std::string context;     // of the kubeconfig; empty: its current one
  std::vector<std::string> name_spaces;  // whose jobs; empty: all
  std::string topology = "0.0.0.0:7070";
  std::string topology_address;                   // where pods reach it; empty: this pod's IP
  std::string worker_image = "grapevine-worker";  // for pods whose template names none
  std::string metrics = "0.0.0.0:8080";
  std::string health = "0.0.0.0:8081";
  bool leader_elect = true;
  // Namespace of the Lease and of the authority's Secret; empty: this pod's, or the kubeconfig's.
  std::string lease_name_space;
  int threads = 4;   // that reconcile jobs
  bool page = true;  // whether it serves the web UI
  std::string page_address = "127.0.0.1:8082";
};

// Runs the TrainingJobs of a cluster until one of `signals` comes or its lease is lost. Returns the
// exit status: 0 after an orderly shutdown, 1 if it cannot continue, 2 for bad input. REQUIRES: the
// signals are blocked in every thread; a second one ends the process at once.
int Operate(const OperateOptions& options, const sigset_t& signals);

}  // namespace grapevine::assembly
