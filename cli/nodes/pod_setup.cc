#include "cli/nodes/pod_setup.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>

#include "api/object_fields.h"
#include "api/object_meta.h"
#include "base/text.h"
#include "cli/local/gpus.h"
#include "cli/local/host.h"
#include "fmt/format.h"

namespace grapevine::nodes {
namespace {

// False if it was not set.
bool Unset(const std::string& name, Command& command) {
  return std::erase_if(command.environment,
                       [&](const std::string& each) { return each.starts_with(name + "="); }) > 0;
}

void SetDefault(const std::string& name, const std::string& value, Command& command) {
  const bool set = std::ranges::any_of(
      command.environment, [&](const std::string& each) { return each.starts_with(name + "="); });
  if (!set) command.environment.push_back(name + "=" + value);
}

// True for a command that was typed into the shell of `srun --pty`. That shell gives it a process
// group of its own. The tasks of a further `srun` inherit the variable, but have no terminal.
bool IsInShellOfSrun() {
  if (std::getenv("SLURM_PTY_PORT") == nullptr || getpgrp() == getsid(0)) return false;
  const int terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
  if (terminal >= 0) close(terminal);
  return terminal >= 0;
}

size_t OwnProcessors() {
  const auto slurm = OwnSlurmTask();
  return slurm ? ProcessorsOfTask(*slurm, local::Processors()) : local::Processors();
}

// A script with several GPUs and no known launcher probably starts a process for each by itself.
size_t RanksOf(const PodSetup& setup, const nlohmann::json& pod) {
  const size_t gpus = setup.gpus.ids.size();
  return std::max(local::ProcessesOf(pod, gpus, OwnProcessors()),
                  local::GpusOf(pod, setup.scripted, gpus));
}

// Slurm sets a variable for the GPUs that it allocates.
bool SlurmGivesNoGpu(const PodSetup& setup) {
  return OwnSlurmTask() && setup.gpus.selection.empty();
}

// Why a worker cannot have `count` GPUs here; empty if it can.
std::string LackOfGpus(int count, const PodSetup& setup) {
  if (SlurmGivesNoGpu(setup))
    return "Slurm has allocated no GPU to this task; request GPUs with --gpus-per-node";
  const auto found = std::ssize(setup.gpus.ids);
  if (found >= count) return "";
  if (setup.gpus.amd && !setup.scripted) return "built-in models do not support AMD GPUs";
  const std::string gpus = found == 0 ? "no GPU" : "only " + Counted(found, "GPU");
  if (setup.gpus.divided_among > 1) {
    return fmt::format(
        "{} Slurm tasks divide this node's GPUs, which leaves {} for this one; use fewer tasks, "
        "such as --ntasks-per-node=1",
        setup.gpus.divided_among, gpus);
  }
  return setup.gpus.selection.empty() ? fmt::format("{} can be used on this node", gpus)
                                      : fmt::format("{} selects {}", setup.gpus.selection, gpus);
}

void PrepareScript(const PodSetup& setup, const nlohmann::json& pod, Command& command) {
  SetDefault("GRAPEVINE_WORKER", setup.worker, command);
  local::NameAssignedGpus(setup.gpus, setup.groups, pod, command);
  if (local::SharesGpus(setup.gpus, setup.groups, setup.workers, pod))
    SetDefault("GRAPEVINE_SMALL_STAGING", "1", command);
  const size_t threads = OwnProcessors() / std::max(1, setup.workers) / RanksOf(setup, pod);
  SetDefault("OMP_NUM_THREADS", std::to_string(std::max<size_t>(threads, 1)), command);
  SetDefault("PYTHONUNBUFFERED", "1", command);  // so that what it prints is in its log at once
  const auto slurm = OwnSlurmTask();
  if (!slurm) return;
  // Otherwise Lightning takes Slurm's tasks for its own process group.
  Unset("SLURM_JOB_NAME", command);
  SetDefault("SLURM_JOB_NAME", "interactive", command);
  if (slurm->tasks == 1) return;
  // So do accelerate and MPI, by these variables. Those with PMIX_MCA_ are only settings.
  std::erase_if(command.environment, [](const std::string& each) {
    return each.starts_with("PMI_") ||
           (each.starts_with("PMIX_") && !each.starts_with("PMIX_MCA_"));
  });
}

}  // namespace

void Prepare(const PodSetup& setup, nlohmann::json pod, Command& command) {
  if (setup.gpu_limit) local::SetGpuLimit(*setup.gpu_limit, pod);
  if (command.arguments.front() == setup.other_worker) command.arguments.front() = setup.worker;
  for (const auto& [name, value] : setup.variables) {
    if (Unset(name, command) || name != "GRAPEVINE_TOKEN") SetDefault(name, value, command);
  }
  local::GiveGpus(setup.gpus, setup.groups, setup.scripted, pod, command);
  if (setup.scripted) PrepareScript(setup, pod, command);
  if (setup.profile_folder.empty()) return;
  const std::string file =
      fmt::format("{}/{}.json", setup.profile_folder, api::MetadataOf(pod).name);
  if (setup.scripted) {
    SetDefault("GRAPEVINE_PROFILE", file, command);
  } else {
    command.arguments.insert(command.arguments.end(), {"--profile", file});
  }
}

absl::StatusOr<std::string> FindWorker() {
  std::error_code error;
  const std::filesystem::path path =
      std::filesystem::read_symlink("/proc/self/exe", error).parent_path() / "grapevine-worker";
  if (!std::filesystem::exists(path, error)) {
    return absl::NotFoundError(fmt::format(
        "{} does not exist; it must be in the same folder as grapevine", path.string()));
  }
  return path.string();
}

absl::Status CheckProgramOf(const nlohmann::json& pod_template) {
  const nlohmann::json& container = pod_template.at("/spec/containers/0"_json_pointer);
  const nlohmann::json& program = container.at("command").at(0);
  if (!program.is_string()) return absl::OkStatus();  // the pod reports it
  absl::Status status = CheckProgram(
      {.arguments = {program}, .working_directory = api::Text(container, "workingDir")});
  if (status.ok()) return status;
  return absl::InvalidArgumentError(
      fmt::format("cannot run the script's command: {}", std::string(status.message())));
}

local::VisibleGpus OwnGpus(bool scripted) {
  local::VisibleGpus gpus = local::FindGpus([](const char* name) { return std::getenv(name); });
  if (gpus.amd && !scripted) gpus.ids.clear();  // built-in models need CUDA
  const auto slurm = OwnSlurmTask();
  return slurm ? GpusOfTask(*slurm, gpus) : gpus;
}

absl::Status CheckGpusPerWorker(int count, const PodSetup& setup,
                                const nlohmann::json& pod_template, bool has_workers) {
  std::string cause(
      local::CheckGpuLimit(count, pod_template, setup.scripted, setup.gpus.amd).message());
  if (cause.empty() && has_workers) cause = LackOfGpus(count, setup);
  if (cause.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format("--gpus-per-worker {}: {}", count, cause));
}

int WorkersForGpus(const PodSetup& setup, const nlohmann::json& pod_template) {
  if (SlurmGivesNoGpu(setup)) return 0;
  return static_cast<int>(setup.gpus.ids.size() / RanksOf(setup, pod_template));
}

std::optional<SlurmTask> OwnSlurmTask() {
  auto task = ReadSlurmTask([](const char* name) { return std::getenv(name); });
  // The shells of the other tasks have no input, and have exited.
  if (task && task->rank == 0 && IsInShellOfSrun()) task->local_tasks = 1;
  return task;
}

std::string WorkingFolder() {
  std::error_code ignored;
  return std::filesystem::current_path(ignored);
}

}  // namespace grapevine::nodes
