#include "cli/nodes/slurm.h"

#include <map>

#include "gtest/gtest.h"

namespace grapevine::nodes {
namespace {

std::optional<SlurmTask> TaskIn(const std::map<std::string, const char*>& variables) {
  return ReadSlurmTask(
      [&](const char* name) { return variables.contains(name) ? variables.at(name) : nullptr; });
}

TEST(Slurm, ThereIsNoTaskOutsideOfAJob) { EXPECT_FALSE(TaskIn({{"SLURM_PROCID", "1"}})); }

TEST(Slurm, ABatchScriptIsOneTask) {
  const auto task = TaskIn({{"SLURM_JOB_ID", "7"}, {"SLURM_NTASKS", "4"}, {"SLURM_PROCID", "x"}});
  EXPECT_EQ(task->tasks, 1);
  EXPECT_EQ(task->rank, 0);
}

TEST(Slurm, AJobOfAnArrayIsNamedByItsIndex) {
  EXPECT_EQ(TaskIn({{"SLURM_JOB_ID", "7"}})->job, "7");
  EXPECT_EQ(
      TaskIn({{"SLURM_JOB_ID", "7"}, {"SLURM_ARRAY_JOB_ID", "7"}, {"SLURM_ARRAY_TASK_ID", "4"}})
          ->job,
      "7_4");
}

TEST(Slurm, TheTasksOfOneSrunShareAStep) {
  std::map<std::string, const char*> variables = {{"SLURM_JOB_ID", "7"},
                                                  {"SLURM_STEP_ID", "0"},
                                                  {"SLURM_STEP_NUM_TASKS", "4"},
                                                  {"SLURM_PROCID", "0"}};
  const std::string step = TaskIn(variables)->step;
  variables["SLURM_PROCID"] = "3";
  EXPECT_EQ(TaskIn(variables)->rank, 3);
  EXPECT_EQ(TaskIn(variables)->step, step);
  for (const char* other : {"SLURM_JOB_ID", "SLURM_STEP_ID", "SLURM_RESTART_COUNT"}) {
    auto changed = variables;
    changed[other] = "1";
    EXPECT_NE(TaskIn(changed)->step, step) << other;
  }
}

}  // namespace
}  // namespace grapevine::nodes
