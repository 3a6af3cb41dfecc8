#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "api/worker_group.h"
#include "base/child_process.h"
#include "cli/local/visible_gpus.h"
#include "cli/slurm/task.h"
#include "nlohmann/json.hpp"

namespace grapevine::nodes {

// What a node gives to the processes of its pods, for `run` and `join`.
struct PodSetup {
  std::string worker;        // the program grapevine-worker
  std::string other_worker;  // that of another node, which pods may name; empty: none
  bool scripted = false;
  slurm::Task task;
  local::VisibleGpus gpus;
  std::optional<int> gpu_limit;          // replaces that of each pod
  int workers = 1;                       // that share this node's processors
  std::vector<api::WorkerGroup> groups;  // that take GPUs before spec.workers
  std::string profile_folder;            // empty: pods write no profiles
  // These replace the pod's own. GRAPEVINE_TOKEN is only set for a pod that has one.
  std::map<std::string, std::string> variables;
};

// Adds to a pod's process what its template does not have.
void Prepare(const PodSetup& setup, nlohmann::json pod, Command& command);

// The one beside this program.
absl::StatusOr<std::string> FindWorker();

// Checks a script's program before anything starts, rather than in each pod.
absl::Status CheckProgramOf(const nlohmann::json& pod_template);

// The GPUs of this process that a job's workers can train on; under Slurm, those of its task.
// May take seconds.
local::VisibleGpus OwnGpus(const slurm::Task& task, bool scripted);

// Checks the option --gpus-per-worker against the job and, if this node `has_workers`, against
// its GPUs. InvalidArgument names the option and the cause.
absl::Status CheckGpusPerWorker(int count, const PodSetup& setup,
                                const nlohmann::json& pod_template, bool has_workers);

// How many such pods this node has GPUs for; 0 without a GPU.
int WorkersForGpus(const PodSetup& setup, const nlohmann::json& pod_template);

// Of this process.
std::string WorkingFolder();

}  // namespace grapevine::nodes
