#include "cli/slurm/task.h"

#include <map>

#include "gtest/gtest.h"

namespace grapevine::slurm {
namespace {

Task TaskIn(const std::map<std::string, const char*>& variables) {
  return ReadTask(
      [&](const char* name) { return variables.contains(name) ? variables.at(name) : nullptr; });
}

TEST(Slurm, ThereIsNoTaskOutsideOfAJob) { EXPECT_FALSE(TaskIn({{"SLURM_PROCID", "1"}}).in_job()); }

TEST(Slurm, ABatchScriptIsOneTask) {
  const auto task = TaskIn({{"SLURM_JOB_ID", "7"}, {"SLURM_NTASKS", "4"}, {"SLURM_PROCID", "x"}});
  EXPECT_EQ(task.tasks, 1);
  EXPECT_EQ(task.rank, 0);
  EXPECT_FALSE(task.in_step);
}

TEST(Slurm, AJobOfAnArrayIsNamedByItsIndex) {
  EXPECT_EQ(TaskIn({{"SLURM_JOB_ID", "7"}}).job, "7");
  EXPECT_EQ(
      TaskIn({{"SLURM_JOB_ID", "7"}, {"SLURM_ARRAY_JOB_ID", "7"}, {"SLURM_ARRAY_TASK_ID", "4"}})
          .job,
      "7_4");
}

TEST(Slurm, TheTasksOfOneSrunShareAStep) {
  std::map<std::string, const char*> variables = {{"SLURM_JOB_ID", "7"},
                                                  {"SLURM_STEP_ID", "0"},
                                                  {"SLURM_STEP_NUM_TASKS", "4"},
                                                  {"SLURM_PROCID", "0"}};
  const std::string step = TaskIn(variables).step;
  variables["SLURM_PROCID"] = "3";
  EXPECT_EQ(TaskIn(variables).rank, 3);
  EXPECT_EQ(TaskIn(variables).step, step);
  for (const char* other : {"SLURM_JOB_ID", "SLURM_STEP_ID", "SLURM_RESTART_COUNT"}) {
    auto changed = variables;
    changed[other] = "1";
    EXPECT_NE(TaskIn(changed).step, step) << other;
  }
}

TEST(Slurm, EachNodeHasItsOwnNumberOfTasks) {
  const auto on = [](const char* node, const char* counts) {
    return TaskIn({{"SLURM_JOB_ID", "7"},
                   {"SLURM_NODEID", node},
                   {"SLURM_STEP_TASKS_PER_NODE", counts}})
        .local_tasks;
  };
  EXPECT_EQ(on("0", "4(x2),3,2(x10)"), 4);
  EXPECT_EQ(on("1", "4(x2),3,2(x10)"), 4);
  EXPECT_EQ(on("2", "4(x2),3,2(x10)"), 3);
  EXPECT_EQ(on("12", "4(x2),3,2(x10)"), 2);
  EXPECT_EQ(on("13", "4(x2),3,2(x10)"), 1);
  for (const char* bad : {"", "0", "-2", "x", "4(x0)"}) EXPECT_EQ(on("0", bad), 1) << bad;
}

// The GPUs of each task, if all see `ids`.
std::string Divided(Task task, const std::vector<std::string>& ids) {
  std::string all;
  for (; task.local_rank < task.local_tasks; ++task.local_rank) {
    if (task.local_rank > 0) all += " ";
    for (const std::string& id : GpusOfTask(task, {.ids = ids}).ids) all += id;
  }
  return all;
}

TEST(Slurm, TasksThatSeeTheSameGpusDivideThem) {
  const std::vector<std::string> ids = {"1", "3", "4", "6"};
  EXPECT_EQ(Divided({.local_tasks = 1, .node_gpus = 4}, ids), "1346");
  EXPECT_EQ(Divided({.local_tasks = 2, .node_gpus = 4}, ids), "13 46");
  EXPECT_EQ(Divided({.local_tasks = 3, .node_gpus = 4}, ids), "1 3 46");
  EXPECT_EQ(Divided({.local_tasks = 4, .node_gpus = 4}, ids), "1 3 4 6");
  EXPECT_EQ(Divided({.local_tasks = 6, .node_gpus = 4}, ids), "1 3 4 6 1 3");
  EXPECT_EQ(Divided({.local_tasks = 2}, ids), "13 46");
  EXPECT_EQ(Divided({.local_tasks = 2}, {}), " ");
  for (const char* binding : {"gpu:none", "gpu:closest"}) {
    EXPECT_EQ(Divided({.local_tasks = 2, .node_gpus = 4, .gpu_binding = binding}, ids), "13 46");
  }
}

TEST(Slurm, BoundGpusAreNotDividedAgain) {
  // With cgroups, these are different GPUs for each task.
  EXPECT_EQ(Divided({.local_tasks = 2, .node_gpus = 4}, {"0", "1"}), "01 01");
  EXPECT_EQ(Divided({.local_tasks = 2, .node_gpus = 2}, {"0"}), "0 0");
  for (const char* binding :
       {"gpu:per_task:2", "gres/gpu:verbose,per_task:2", "gpu:mask_gpu:0x3,0xc", "gpu:closest"}) {
    EXPECT_EQ(Divided({.local_tasks = 2, .gpu_binding = binding}, {"0", "1"}), "01 01") << binding;
  }
}

TEST(Slurm, TasksDivideTheProcessorsOfTheirNode) {
  EXPECT_EQ(ProcessorsOfTask({}, 16), 16);
  EXPECT_EQ(ProcessorsOfTask({.local_tasks = 4}, 16), 4);
  EXPECT_EQ(ProcessorsOfTask({.local_tasks = 4, .processors = 3}, 16), 3);
  EXPECT_EQ(ProcessorsOfTask({.local_tasks = 4, .node_processors = 8}, 64), 2);
  EXPECT_EQ(ProcessorsOfTask({.local_tasks = 4, .node_processors = 16}, 4), 4) << "bound by Slurm";
  EXPECT_EQ(ProcessorsOfTask({.local_tasks = 4, .node_processors = 2}, 2), 1);
}

TEST(Slurm, AScriptDoesNotSeeTheOtherTasks) {
  using Variables = std::vector<std::string>;
  const Variables given = {"PMI_SIZE=2", "PMIX_RANK=1", "PMIX_MCA_a=b", "SLURM_JOB_NAME=train"};
  Variables variables = given;
  HideOtherTasks({}, variables);
  EXPECT_EQ(variables, given);
  HideOtherTasks({.tasks = 2, .job = "7"}, variables);
  EXPECT_EQ(variables, (Variables{"PMIX_MCA_a=b", "SLURM_JOB_NAME=interactive"}));
}

}  // namespace
}  // namespace grapevine::slurm
