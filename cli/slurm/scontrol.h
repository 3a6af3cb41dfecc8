#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "cli/local/stop_signals.h"
#include "cli/output/message_format.h"
#include "cli/slurm/task.h"

// What needs Slurm's controller: a job's start time, its preemption, and requeuing it.
namespace grapevine::slurm {

// When Slurm last started the job, in seconds since 1970; empty if it does not say. May run
// scontrol.
std::string StartTimeOf(const Task& task);

// True if the job is being preempted, and is requeued only if it still runs at the end of its grace
// time, as before Slurm 24.05. The arguments are the output of `scontrol show job` and of
// `scontrol --version`.
bool MustWaitForRequeue(std::string_view job, std::string_view version);

// After a single SIGTERM, waits for the next signal if MustWaitForRequeue. Call it before exiting.
void WaitForRequeue(const Task& task, local::StopSignals& signals,
                    const std::function<void(const output::Message&)>& print);

// For a task that has lost the head of its own step. With --no-kill, Slurm neither ends nor
// requeues a job whose batch script was on a failed node, so this requeues it if `srun` is gone
// too.
void RequeueIfSrunIsLost(const Task& task);

}  // namespace grapevine::slurm
