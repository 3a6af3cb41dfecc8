#include "cli/nodes/pod_setup.h"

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

// False if it was already set.
bool SetDefault(const std::string& name, const std::string& value, Command& command) {
  const bool set = std::ranges::any_of(
      command.environment, [&](const std::string& each) { return each.starts_with(name + "="); });
  if (!set) command.environment.push_back(name + "=" + value);
  return !set;
}

size_t OwnProcessors(const PodSetup& setup) {
  return slurm::ProcessorsOfTask(setup.task, local::Processors());
}

// A script with several GPUs and no known launcher probably starts a process for each by itself.
size_t RanksOf(const PodSetup& setup, const nlohmann::json& pod) {
  const size_t gpus = setup.gpus.ids.size();
  return std::max(local::ProcessesOf(pod, gpus, OwnProcessors(setup)),
                  local::GpusOf(pod, setup.scripted, gpus));
}

// Slurm sets a variable for the GPUs that it allocates.
bool SlurmGivesNoGpu(const PodSetup& setup) {
  return setup.task.in_job() && setup.gpus.selection.empty();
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
  // The second variable tells the package that the first is not the user's choice.
  if (SetDefault("GRAPEVINE_WORKER", setup.worker, command)) {
    Unset("GRAPEVINE_NODE_WORKER", command);
    SetDefault("GRAPEVINE_NODE_WORKER", setup.worker, command);
  }
  local::NameAssignedGpus(setup.gpus, setup.groups, pod, command);
  if (slurm::TasksShareGpus(setup.task) ||
      local::SharesGpus(setup.gpus, setup.groups, setup.workers, pod)) {
    SetDefault("GRAPEVINE_SMALL_STAGING", "1", command);
  }
  const size_t threads = OwnProcessors(setup) / std::max(1, setup.workers) / RanksOf(setup, pod);
  SetDefault("OMP_NUM_THREADS", std::to_string(std::max<size_t>(threads, 1)), command);
  SetDefault("PYTHONUNBUFFERED", "1", command);  // so that what it prints is in its log at once
  const auto container = pod.value("/spec/containers/0"_json_pointer, nlohmann::json());
  const nlohmann::json& seed = api::Entry(container, "env", "name", "GRAPEVINE_SEED");
  if (!seed.is_null()) SetDefault("PYTHONHASHSEED", api::Text(seed, "value"), command);
  slurm::HideOtherTasks(setup.task, command.environment);
}

// Empty if the worker has no GPU, or has one only because the node has.
std::string GpuRequest(const PodSetup& setup) {
  if (setup.gpus.ids.empty()) return "";
  if (setup.gpu_limit) return "--gpus-per-worker";
  return setup.task.in_job() && !SlurmGivesNoGpu(setup) ? "Slurm's allocation" : "";
}

}  // namespace

void Prepare(const PodSetup& setup, nlohmann::json pod, Command& command) {
  if (setup.gpu_limit) local::SetGpuLimit(*setup.gpu_limit, pod);
  if (command.arguments.front() == setup.other_worker) command.arguments.front() = setup.worker;
  for (const auto& [name, value] : setup.variables) {
    if (Unset(name, command) || name != "GRAPEVINE_TOKEN") SetDefault(name, value, command);
  }
  local::GiveGpus(setup.gpus, setup.groups, setup.scripted, pod, command);
  if (const std::string request = GpuRequest(setup); !request.empty()) {
    SetDefault("GRAPEVINE_GPU", request, command);
  }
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

local::VisibleGpus OwnGpus(const slurm::Task& task, bool scripted) {
  local::VisibleGpus gpus = local::FindGpus([](const char* name) { return std::getenv(name); });
  if (gpus.amd && !scripted) gpus.ids.clear();  // built-in models need CUDA
  return slurm::GpusOfTask(task, gpus);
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

std::string WorkingFolder() {
  std::error_code ignored;
  return std::filesystem::current_path(ignored);
}

}  // namespace grapevine::nodes
