#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "cli/local/stop_signals.h"
#include "cli/local/visible_gpus.h"
#include "cli/output/message_format.h"

namespace grapevine::nodes {

// What Slurm tells a process through its environment.
struct SlurmTask {
  int rank = 0;             // among the tasks of its `srun`
  int tasks = 1;            // also 1 in a batch script
  int local_rank = 0;       // among those of them that are on this node
  int local_tasks = 1;      // their number
  std::string job;          // as scontrol takes it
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
};

// nullopt outside of Slurm. `variable` is as getenv.
std::optional<SlurmTask> ReadSlurmTask(const std::function<const char*(const char*)>& variable);

// The task's part of the GPUs that it sees. Tasks of a node that all see the same GPUs divide them
// by local rank; if there are more tasks than GPUs, each gets one.
local::VisibleGpus GpusOfTask(const SlurmTask& task, local::VisibleGpus visible);

// The task's part of the processors that it may run on; at least 1.
size_t ProcessorsOfTask(const SlurmTask& task, size_t allowed);

// When Slurm last started the job, in seconds since 1970; empty if it does not say. May run
// scontrol.
std::string StartTimeOf(const SlurmTask& task);

// True if the job is being preempted, and is requeued only if it still runs at the end of its grace
// time, as before Slurm 24.05. The arguments are the output of `scontrol show job` and of
// `scontrol --version`.
bool MustWaitForRequeue(std::string_view job, std::string_view version);

// After a single SIGTERM, waits for the next signal if MustWaitForRequeue. Call it before exiting.
void WaitForRequeue(const std::optional<SlurmTask>& task, local::StopSignals& signals,
                    const std::function<void(const output::Message&)>& print);

// For a task that has lost the head of its own step. With --no-kill, Slurm neither ends nor
// requeues a job whose batch script was on a failed node, so this requeues it if `srun` is gone
// too.
void RequeueIfSrunIsLost(const SlurmTask& task);

}  // namespace grapevine::nodes
