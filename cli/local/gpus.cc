#include "cli/local/gpus.h"

#include <algorithm>
#include <cstdlib>
#include <sstream>

#include "api/labels.h"
#include "api/object_fields.h"
#include "fmt/format.h"

namespace grapevine::local {
namespace {

using nlohmann::json;

constexpr char kGpuResource[] = "nvidia.com/gpu";

json FirstContainer(const json& pod) {
  const json& containers = api::Child(api::Child(pod, "spec"), "containers");
  return containers.is_array() && !containers.empty() ? containers[0] : json();
}

// 0 for a word.
size_t CountIn(const std::string& text) {
  return static_cast<size_t>(std::max(0L, std::strtol(text.c_str(), nullptr, 10)));
}

// The value of a launcher's option for the number of processes: "2", "gpu". Empty if there is none.
std::string AskedOfLauncher(const json& container) {
  std::string line;  // as one text, since `sh -c` has the launcher in a single argument
  for (const char* part : {"command", "args"}) {
    for (const json& each : api::Child(container, part)) {
      if (each.is_string()) line += each.get<std::string>() + " ";
    }
  }
  std::ranges::replace(line, '=', ' ');
  std::ranges::replace(line, '_', '-');
  std::istringstream words(line);
  std::string option;  // of the launcher, from its name up to the script's
  for (std::string word; words >> word;) {
    if (word == option) return words >> word ? word : "";
    const std::string name = word.substr(word.rfind('/') + 1);
    if (name == "torchrun" || name == "torch.distributed.run") option = "--nproc-per-node";
    // As the value of an option, such as a folder, `trl` is not followed by a subcommand.
    const bool is_trl = name == "trl" && option.empty() && (words >> std::ws).peek() != '-';
    if (is_trl || name == "accelerate" || name == "accelerate-launch" ||
        name == "accelerate.commands.launch") {
      option = "--num-processes";
    }
    if (name.ends_with(".py")) option.clear();
  }
  return "";
}

size_t GpusWanted(const json& pod) {
  const json container = FirstContainer(pod);
  const json& limit =
      api::Child(api::Child(api::Child(container, "resources"), "limits"), kGpuResource);
  return std::max({size_t{1}, CountIn(limit.is_string() ? limit.get<std::string>() : limit.dump()),
                   CountIn(AskedOfLauncher(container))});
}

// The variable by which a pod selects its GPUs itself; null if it sets none.
const char* OwnSelection(const json& pod, bool amd) {
  const json container = FirstContainer(pod);
  for (const char* name : {kCudaVisibleDevices, kHipVisibleDevices, kRocrVisibleDevices}) {
    if (!api::Entry(container, "env", "name", name).is_null()) return name;
    if (!amd) break;
  }
  return nullptr;
}

void ReplaceVariable(const std::string& name, const std::string& value, Command& command) {
  std::erase_if(command.environment,
                [&](const std::string& each) { return each.starts_with(name + "="); });
  command.environment.push_back(name + "=" + value);
}

// How many GPUs the pods before this one take. It may be more than `all`.
size_t FirstGpuOf(const json& pod, const std::vector<api::WorkerGroup>& groups, bool scripted,
                  size_t all) {
  const json& labels = api::Child(api::Child(pod, "metadata"), "labels");
  size_t first = CountIn(api::Text(labels, api::kSlotLabel)) * GpusOf(pod, scripted, all);
  for (const api::WorkerGroup& group : groups) {
    if (group.name == api::Text(labels, api::kWorkerGroupLabel)) break;
    first += static_cast<size_t>(group.replicas) * GpusOf(group.pod_template, scripted, all);
  }
  return first;
}

std::string IdsAt(const VisibleGpus& gpus, size_t first, size_t count) {
  std::string ids;
  for (size_t i = 0; i < count; ++i)
    ids += (i > 0 ? "," : "") + gpus.ids[(first + i) % gpus.ids.size()];
  return ids;
}

}  // namespace

size_t ProcessesOf(const json& pod, size_t gpus, size_t cores) {
  const std::string asked = AskedOfLauncher(FirstContainer(pod));
  size_t processes = CountIn(asked);
  if (asked == "cpu" || (asked == "auto" && gpus == 0)) {
    processes = cores;
  } else if (asked == "gpu" || asked == "auto") {
    processes = std::min(GpusWanted(pod), gpus);
  }
  return std::max<size_t>(processes, 1);
}

// The batch of a built-in model would have to divide by the number, which this node may lower.
size_t GpusOf(const json& pod, bool scripted, size_t gpus) {
  return std::min(scripted ? GpusWanted(pod) : 1, gpus);
}

void SetGpuLimit(int count, json& pod) {
  if (!FirstContainer(pod).is_object()) return;
  pod["spec"]["containers"][0].merge_patch({{"resources", {{"limits", {{kGpuResource, count}}}}}});
}

absl::Status CheckGpuLimit(int count, const json& pod, bool scripted, bool amd) {
  if (!scripted && count > 1) {
    return absl::InvalidArgumentError(
        "a worker with a built-in model uses one GPU; use more workers instead");
  }
  if (const char* variable = OwnSelection(pod, amd)) {
    return absl::InvalidArgumentError(fmt::format(
        "the job's template also selects GPUs, with {}; remove one of the two", variable));
  }
  const size_t processes = CountIn(AskedOfLauncher(FirstContainer(pod)));
  if (processes <= static_cast<size_t>(count)) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("the command starts {} processes, and each needs a GPU", processes));
}

void GiveGpus(const VisibleGpus& gpus, const std::vector<api::WorkerGroup>& groups, bool scripted,
              const json& pod, Command& command) {
  const size_t all = gpus.ids.size();
  // With a single GPU of AMD, the inherited variables may still contradict each other.
  const bool select_single = gpus.amd || gpus.divided_among > 1;
  if (all < (select_single ? 1 : 2) || OwnSelection(pod, gpus.amd) != nullptr) return;
  const std::string ids =
      IdsAt(gpus, FirstGpuOf(pod, groups, scripted, all), GpusOf(pod, scripted, all));
  ReplaceVariable(kCudaVisibleDevices, ids, command);
  if (gpus.amd) ReplaceVariable(kHipVisibleDevices, ids, command);
}

void NameAssignedGpus(const VisibleGpus& gpus, const std::vector<api::WorkerGroup>& groups,
                      const json& pod, Command& command) {
  const size_t all = gpus.ids.size();
  if (all == 0 || OwnSelection(pod, gpus.amd) != nullptr) return;
  const size_t first = FirstGpuOf(pod, groups, /*scripted=*/true, all);
  ReplaceVariable("GRAPEVINE_ASSIGNED_GPUS",
                  IdsAt(gpus, first, GpusOf(pod, /*scripted=*/true, all)), command);
}

bool SharesGpus(const VisibleGpus& gpus, const std::vector<api::WorkerGroup>& groups, int workers,
                const json& pod) {
  const size_t all = gpus.ids.size();
  if (all == 0) return false;
  const json& labels = api::Child(api::Child(pod, "metadata"), "labels");
  const api::WorkerGroup* own = nullptr;
  size_t taken = 0;
  int ungrouped = workers;
  for (const api::WorkerGroup& group : groups) {
    if (group.name == api::Text(labels, api::kWorkerGroupLabel)) own = &group;
    taken +=
        static_cast<size_t>(group.replicas) * GpusOf(group.pod_template, /*scripted=*/true, all);
    ungrouped -= group.replicas;
  }
  if (OwnSelection(pod, gpus.amd) != nullptr)
    return (own != nullptr ? own->replicas : ungrouped) > 1;
  const size_t first = FirstGpuOf(pod, groups, /*scripted=*/true, all);
  const size_t count = GpusOf(pod, /*scripted=*/true, all);
  // A group's pod does not show how many the others take, which is at least one.
  taken += static_cast<size_t>(std::max(ungrouped, 0)) * (own != nullptr ? 1 : count);
  return first + count > all || first + all < taken;
}

}  // namespace grapevine::local
