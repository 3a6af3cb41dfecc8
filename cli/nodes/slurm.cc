#include "cli/nodes/slurm.h"

#include <algorithm>

#include "absl/strings/numbers.h"
#include "fmt/format.h"

namespace grapevine::nodes {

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
  const std::string element = text("SLURM_ARRAY_TASK_ID");
  return SlurmTask{
      .rank = tasks > 1 ? number("SLURM_PROCID") : 0,
      .tasks = tasks,
      // The id of an array's last job also means the whole array.
      .job = element.empty() ? text("SLURM_JOB_ID") : text("SLURM_ARRAY_JOB_ID") + "_" + element,
      .step = fmt::format("slurm {} {}.{} {}", text("SLURM_CLUSTER_NAME"), text("SLURM_JOB_ID"),
                          text("SLURM_STEP_ID"), number("SLURM_RESTART_COUNT")),
      .node = text("SLURMD_NODENAME"),
      .processors = number("SLURM_CPUS_PER_TASK")};
}

}  // namespace grapevine::nodes
