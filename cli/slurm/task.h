#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "cli/local/visible_gpus.h"

namespace grapevine::slurm {

// What Slurm tells a process through its environment. Outside of Slurm, the defaults describe one
// task that has the whole node.
struct Task {
  int rank = 0;             // among the tasks of its `srun`
  int tasks = 1;            // also 1 in a batch script
  bool in_step = false;     // `srun` has started this command in each of these tasks
  int local_rank = 0;       // among those of them that are on this node
  int local_tasks = 1;      // their number
  std::string job;          // as scontrol takes it
  std::string job_id;       // differs from `job` in an array
  std::string cluster;      // its name
  int restarts = 0;         // how often the job was requeued
  std::string step;         // the same for all these tasks, and for no others
  std::string node;         // its name; empty if Slurm did not start this process, as after salloc
  int processors = 0;       // of this task; 0: not said
  int node_processors = 0;  // of all tasks on this node; 0: not said
  int node_gpus = 0;        // the same
  std::string gpu_binding;  // such as "gpu:per_task:1"; empty: none was requested
  std::string srun_host;    // where `srun` listens; empty in a batch script
  int srun_port = 0;

  bool in_job() const { return !job.empty(); }
};

// `variable` is as getenv.
Task ReadTask(const std::function<const char*(const char*)>& variable);
// That of this process.
Task OwnTask();

// The task's part of the GPUs that it sees. Tasks of a node that all see the same GPUs divide them
// by local rank; if there are more tasks than GPUs, each gets one.
local::VisibleGpus GpusOfTask(const Task& task, local::VisibleGpus visible);

// Whether the node is known to have fewer GPUs than tasks.
bool TasksShareGpus(const Task& task);

// The task's part of the processors that it may run on; at least 1.
size_t ProcessorsOfTask(const Task& task, size_t allowed);

// Changes a script's environment, so that its libraries do not take Slurm's tasks for their own
// process group.
void HideOtherTasks(const Task& task, std::vector<std::string>& environment);

}  // namespace grapevine::slurm
