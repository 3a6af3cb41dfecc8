#include "cli/slurm/task.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <vector>

#include "absl/strings/numbers.h"
#include "base/log.h"
#include "fmt/format.h"

namespace grapevine::slurm {
namespace {

// `counts` has a number for each node, where "2(x3),1" stands for 2,2,2,1. 1 if it has no such
// node.
int TasksOnNode(const std::string& counts, int node) {
  std::istringstream entries(counts);
  for (std::string entry; std::getline(entries, entry, ',');) {
    int tasks = 1;
    int nodes = 1;
    if (std::sscanf(entry.c_str(), "%9d(x%9d)", &tasks, &nodes) < 1 || nodes < 1) break;
    if (node < nodes) return std::max(tasks, 1);
    node -= nodes;
  }
  return 1;
}

bool Binds(const Task& task, const char* kind) { return task.gpu_binding.contains(kind); }

// The number of GPUs decides where it can: with cgroups, every task numbers its own GPUs from 0,
// and the binding "closest" may leave all GPUs to every task.
bool SeesAllGpusOfNode(const Task& task, int visible) {
  for (const char* kind : {"per_task:", "single:", "map_gpu:", "mask_gpu:"}) {
    if (Binds(task, kind)) return false;
  }
  return task.node_gpus > 0 ? visible >= task.node_gpus : !Binds(task, "closest");
}

// True for a command that was typed into the shell of `srun --pty`. That shell gives it a process
// group of its own. The tasks of a further `srun` inherit the variable, but have no terminal.
bool IsInShellOfSrun() {
  if (std::getenv("SLURM_PTY_PORT") == nullptr || getpgrp() == getsid(0)) return false;
  const int terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  if (terminal >= 0) close(terminal);
  return terminal >= 0;
}

}  // namespace

Task ReadTask(const std::function<const char*(const char*)>& variable) {
  const auto text = [&](const char* name) {
    const char* value = variable(name);
    return std::string(value != nullptr ? value : "");
  };
  const auto number = [&](const char* name) {
    int value = 0;
    return absl::SimpleAtoi(text(name), &value) ? std::max(value, 0) : 0;
  };
  if (text("SLURM_JOB_ID").empty()) return {};
  // A batch script has SLURM_NTASKS too, for the steps that it may start.
  const int tasks = std::max(1, number("SLURM_STEP_NUM_TASKS"));
  const int local_tasks = TasksOnNode(text("SLURM_STEP_TASKS_PER_NODE"), number("SLURM_NODEID"));
  const std::string element = text("SLURM_ARRAY_TASK_ID");
  return Task{
      .rank = tasks > 1 ? number("SLURM_PROCID") : 0,
      .tasks = tasks,
      .in_step = number("SLURM_STEP_NUM_TASKS") > 0,
      .local_rank = number("SLURM_LOCALID") % local_tasks,
      .local_tasks = local_tasks,
      // The id of an array's last job also means the whole array.
      .job = element.empty() ? text("SLURM_JOB_ID") : text("SLURM_ARRAY_JOB_ID") + "_" + element,
      .job_id = text("SLURM_JOB_ID"),
      .cluster = text("SLURM_CLUSTER_NAME"),
      .restarts = number("SLURM_RESTART_COUNT"),
      .step = fmt::format("slurm {} {}.{} {}", text("SLURM_CLUSTER_NAME"), text("SLURM_JOB_ID"),
                          text("SLURM_STEP_ID"), number("SLURM_RESTART_COUNT")),
      .node = text("SLURMD_NODENAME"),
      .processors = number("SLURM_CPUS_PER_TASK"),
      .node_processors = number("SLURM_CPUS_ON_NODE"),
      .node_gpus = number("SLURM_GPUS_ON_NODE"),
      .gpu_binding = text("SLURMD_TRES_BIND"),
      .srun_host = text("SLURM_LAUNCH_NODE_IPADDR"),
      .srun_port = number("SLURM_SRUN_COMM_PORT")};
}

Task OwnTask() {
  Task task = ReadTask([](const char* name) { return std::getenv(name); });
  // The shells of the other tasks have no input, and have exited.
  if (task.rank == 0 && IsInShellOfSrun()) {
    task.in_step = false;
    task.local_tasks = 1;
  }
  return task;
}

local::VisibleGpus GpusOfTask(const Task& task, local::VisibleGpus visible) {
  const int all = static_cast<int>(visible.ids.size());
  const int tasks = task.local_tasks;
  if (tasks == 1 || all < 2) return visible;
  if (!SeesAllGpusOfNode(task, all)) {
    if (task.local_rank == 0 && task.node_gpus > 0 && all * tasks > task.node_gpus) {
      LogWarn(
          "the {} tasks on this node have {} GPUs, but this one is bound to {} of them, so workers "
          "may share GPUs; use --gpus-per-task, or no --gpu-bind",
          tasks, task.node_gpus, all);
    }
    return visible;
  }
  const int first = all < tasks ? task.local_rank % all : task.local_rank * all / tasks;
  const int end = all < tasks ? first + 1 : (task.local_rank + 1) * all / tasks;
  visible.ids = std::vector(visible.ids.begin() + first, visible.ids.begin() + end);
  visible.divided_among = tasks;
  return visible;
}

bool TasksShareGpus(const Task& task) {
  return task.node_gpus > 0 && task.local_tasks > task.node_gpus && !Binds(task, "per_task:");
}

size_t ProcessorsOfTask(const Task& task, size_t allowed) {
  if (task.processors > 0) return std::min(static_cast<size_t>(task.processors), allowed);
  if (task.local_tasks == 1) return allowed;
  const size_t all = task.node_processors > 0 ? static_cast<size_t>(task.node_processors) : allowed;
  return std::clamp<size_t>(all / static_cast<size_t>(task.local_tasks), 1, allowed);
}

void HideOtherTasks(const Task& task, std::vector<std::string>& environment) {
  if (!task.in_job()) return;
  // Lightning ignores the tasks of a job with this name.
  std::erase_if(environment,
                [](const std::string& each) { return each.starts_with("SLURM_JOB_NAME="); });
  environment.emplace_back("SLURM_JOB_NAME=interactive");
  if (task.tasks == 1) return;
  // accelerate and MPI read these variables. Those with PMIX_MCA_ are only settings.
  std::erase_if(environment, [](const std::string& each) {
    return each.starts_with("PMI_") ||
           (each.starts_with("PMIX_") && !each.starts_with("PMIX_MCA_"));
  });
}

}  // namespace grapevine::slurm
