#include "cli/nodes/slurm.h"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "base/log.h"
#include "base/run_to_end.h"
#include "base/tcp_address.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

constexpr Duration kScontrolTimeout = 15s;
constexpr Duration kSrunTimeout = 10s;
constexpr Duration kLongestGraceTime = 3600s;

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

// The number of GPUs decides where it can: with cgroups, every task numbers its own GPUs from 0,
// and the binding "closest" may leave all GPUs to every task.
bool SeesAllGpusOfNode(const SlurmTask& task, int visible) {
  const auto binds = [&](const char* kind) {
    return task.gpu_binding.find(kind) != std::string::npos;
  };
  if (binds("per_task:") || binds("single:") || binds("map_gpu:") || binds("mask_gpu:"))
    return false;
  return task.node_gpus > 0 ? visible >= task.node_gpus : !binds("closest");
}

// Returns its output, with times in seconds since 1970.
absl::StatusOr<std::string> Scontrol(std::vector<std::string> arguments) {
  Command command{.arguments = std::move(arguments), .environment = {"SLURM_TIME_FORMAT=%s"}};
  command.arguments.insert(command.arguments.begin(), "scontrol");
  for (char** each = environ; *each != nullptr; ++each) {
    if (!std::string_view(*each).starts_with("SLURM_TIME_FORMAT="))
      command.environment.emplace_back(*each);
  }
  Ended ended = RunToEnd(command, kScontrolTimeout);
  if (ended.status.ok()) return std::move(ended.output);
  absl::StripAsciiWhitespace(&ended.errors);
  return ended.errors.empty() ? ended.status : absl::UnavailableError(ended.errors);
}

// Of the output of `scontrol show job`; empty if the field is missing or is a word, such as None.
std::string NumberInJob(std::string_view job, const std::string& field) {
  std::istringstream words{std::string(job)};
  for (std::string word; words >> word;) {
    if (!word.starts_with(field + "=")) continue;
    word.erase(0, field.size() + 1);
    return word.find_first_of("0123456789") == 0 ? word : "";
  }
  return "";
}

}  // namespace

std::optional<SlurmTask> ReadSlurmTask(const std::function<const char*(const char*)>& variable) {
  const auto text = [&](const char* name) {
    const char* value = variable(name);
    return std::string(value != nullptr ? value : "");
  };
  const auto number = [&](const char* name) {
    int value = 0;
    return absl::SimpleAtoi(text(name), &value) ? std::max(value, 0) : 0;
  };
  if (text("SLURM_JOB_ID").empty()) return std::nullopt;
  // A batch script has SLURM_NTASKS too, for the steps that it may start.
  const int tasks = std::max(1, number("SLURM_STEP_NUM_TASKS"));
  const int local_tasks = TasksOnNode(text("SLURM_STEP_TASKS_PER_NODE"), number("SLURM_NODEID"));
  const std::string element = text("SLURM_ARRAY_TASK_ID");
  return SlurmTask{
      .rank = tasks > 1 ? number("SLURM_PROCID") : 0,
      .tasks = tasks,
      .local_rank = number("SLURM_LOCALID") % local_tasks,
      .local_tasks = local_tasks,
      // The id of an array's last job also means the whole array.
      .job = element.empty() ? text("SLURM_JOB_ID") : text("SLURM_ARRAY_JOB_ID") + "_" + element,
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

local::VisibleGpus GpusOfTask(const SlurmTask& task, local::VisibleGpus visible) {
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

size_t ProcessorsOfTask(const SlurmTask& task, size_t allowed) {
  if (task.processors > 0) return std::min(static_cast<size_t>(task.processors), allowed);
  if (task.local_tasks == 1) return allowed;
  const size_t all = task.node_processors > 0 ? static_cast<size_t>(task.node_processors) : allowed;
  return std::clamp<size_t>(all / static_cast<size_t>(task.local_tasks), 1, allowed);
}

std::string StartTimeOf(const SlurmTask& task) {
  if (const char* time = std::getenv("SLURM_JOB_START_TIME")) return time;  // not in older releases
  return NumberInJob(Scontrol({"show", "job", task.job}).value_or(""), "StartTime");
}

bool MustWaitForRequeue(std::string_view job, std::string_view version) {
  if (NumberInJob(job, "PreemptTime").empty() || NumberInJob(job, "Requeue") == "0") return false;
  std::pair release(0, 0);
  std::sscanf(std::string(version).c_str(), "%*s %9d.%9d", &release.first, &release.second);
  return release < std::pair(24, 5);
}

void WaitForRequeue(const std::optional<SlurmTask>& task, local::StopSignals& signals,
                    const std::function<void(const output::Message&)>& print) {
  if (!task || task->node.empty() || signals.count() != 1 || signals.first() != SIGTERM) return;
  const auto job = Scontrol({"show", "job", task->job});
  if (!job.ok()) {
    return print(output::Warning(
        fmt::format("cannot ask Slurm whether this job is preempted, so it may not be requeued: {}",
                    std::string(job.status().message()))));
  }
  if (!MustWaitForRequeue(*job, Scontrol({"--version"}).value_or(""))) return;
  print(output::Info("waiting for Slurm to end this job, so that it is requeued"));
  const RealClock clock;
  const Time deadline = clock.Now() + kLongestGraceTime;
  while (clock.Now() < deadline && signals.count() == 1) signals.Wait(1s);
}

void RequeueIfSrunIsLost(const SlurmTask& task) {
  if (task.srun_host.empty() || TryToConnect(task.srun_host, task.srun_port, kSrunTimeout).ok())
    return;
  // Slurm also requeues a job that was cancelled or has finished.
  const auto job = Scontrol({"show", "job", task.job});
  if (job.ok() && job->find("JobState=RUNNING") == std::string::npos) return;
  if (const auto requeued = Scontrol({"requeue", task.job}); !requeued.ok()) {
    LogWarn(
        "srun does not answer, and the job cannot be requeued: {}; cancel it, and submit it again "
        "with --resume",
        std::string(requeued.status().message()));
  }
}

}  // namespace grapevine::nodes
