#pragma once

#include <functional>
#include <optional>
#include <string>

namespace grapevine::nodes {

// What Slurm tells a process through its environment.
struct SlurmTask {
  int rank = 0;        // among the tasks of its `srun`
  int tasks = 1;       // also 1 in a batch script
  std::string job;     // as scontrol takes it
  std::string step;    // the same for all these tasks, and for no others
  std::string node;    // its name
  int processors = 0;  // of this task; 0: not said
};

// nullopt outside of Slurm. `variable` is as getenv.
std::optional<SlurmTask> ReadSlurmTask(const std::function<const char*(const char*)>& variable);

}  // namespace grapevine::nodes
