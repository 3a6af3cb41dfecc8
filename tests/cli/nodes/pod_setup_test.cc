#include "cli/nodes/pod_setup.h"

#include "gtest/gtest.h"

namespace grapevine::nodes {
namespace {

// The value of GRAPEVINE_SMALL_STAGING for the first worker of a script, which sees one GPU.
std::string SmallStagingOf(int workers, const slurm::Task& task,
                           std::vector<std::string> environment = {}) {
  Command command{.arguments = {"python"}, .environment = std::move(environment)};
  Prepare({.scripted = true, .task = task, .gpus = {.ids = {"0"}}, .workers = workers},
          nlohmann::json::object(), command);
  const std::string start = "GRAPEVINE_SMALL_STAGING=";
  std::string values;
  for (const std::string& each : command.environment) {
    if (each.starts_with(start)) values += each.substr(start.size());
  }
  return values;
}

TEST(PodSetup, WorkersThatShareAGpuKeepTheSmallStagingBuffer) {
  EXPECT_EQ(SmallStagingOf(1, {}), "");
  EXPECT_EQ(SmallStagingOf(2, {}), "1");
  EXPECT_EQ(SmallStagingOf(2, {}, {"GRAPEVINE_SMALL_STAGING=0"}), "0");
}

TEST(PodSetup, SlurmTasksThatShareAGpuKeepTheSmallStagingBuffer) {
  EXPECT_EQ(SmallStagingOf(1, {.local_tasks = 4, .node_gpus = 2}), "1");
  EXPECT_EQ(SmallStagingOf(1, {.local_tasks = 2, .node_gpus = 1}), "1");
  EXPECT_EQ(SmallStagingOf(1, {.local_tasks = 4, .node_gpus = 2, .gpu_binding = "gpu:single:2"}),
            "1");
  EXPECT_EQ(SmallStagingOf(1, {.local_tasks = 2, .node_gpus = 2}), "");
  EXPECT_EQ(SmallStagingOf(1, {.local_tasks = 2}), "") << "Slurm does not say";
  EXPECT_EQ(SmallStagingOf(1, {.local_tasks = 2, .node_gpus = 1, .gpu_binding = "gpu:per_task:1"}),
            "");
}

std::string GpuRequestOf(const PodSetup& setup) {
  Command command{.arguments = {"worker"}};
  Prepare(setup, nlohmann::json::object(), command);
  const std::string start = "GRAPEVINE_GPU=";
  for (const std::string& each : command.environment) {
    if (each.starts_with(start)) return each.substr(start.size());
  }
  return "";
}

TEST(PodSetup, TellsAWorkerWhatHasRequestedItsGpu) {
  const local::VisibleGpus selected{.ids = {"0"}, .selection = "CUDA_VISIBLE_DEVICES=0"};
  const slurm::Task task{.job = "7"};
  EXPECT_EQ(GpuRequestOf({.gpus = selected}), "");
  EXPECT_EQ(GpuRequestOf({.gpus = selected, .gpu_limit = 1}), "--gpus-per-worker");
  EXPECT_EQ(GpuRequestOf({.task = task, .gpus = selected}), "Slurm's allocation");
  EXPECT_EQ(GpuRequestOf({.task = task, .gpus = {.ids = {"0"}}}), "");
  EXPECT_EQ(GpuRequestOf({.task = task, .gpus = {.selection = "CUDA_VISIBLE_DEVICES=-1"}}), "");
}

}  // namespace
}  // namespace grapevine::nodes
