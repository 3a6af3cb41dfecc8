#include "cli/local/visible_gpus.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <string_view>

#include "base/run_to_end.h"
#include "base/volume_read.h"

namespace grapevine::local {
namespace {

constexpr Duration kNvidiaSmiTimeout = 60s;  // it initialises each idle GPU

std::vector<std::filesystem::path> FilesIn(const std::filesystem::path& folder) {
  return ListFolder(folder).value_or(std::vector<std::filesystem::path>());
}

// A container or a cgroup may show a device file and still refuse to open it.
bool CanOpenDevice(const std::filesystem::path& device) {
  const int fd = open(device.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC);
  if (fd >= 0) close(fd);
  return fd >= 0;
}

bool IsNvidiaGpu(const std::filesystem::path& device) {
  constexpr std::string_view kPrefix = "nvidia";
  const std::string name = device.filename();
  return name.starts_with(kPrefix) && name.size() > kPrefix.size() &&
         name.find_first_not_of("0123456789", kPrefix.size()) == std::string::npos;
}

// CUDA and HIP number the GPUs that they can open from 0, whatever their device files are called.
std::vector<std::string> IdsFromZero(size_t count) {
  std::vector<std::string> ids;
  while (ids.size() < count) ids.push_back(std::to_string(ids.size()));
  return ids;
}

struct NvidiaList {
  size_t gpus = 0;
  std::vector<std::string> whole;      // the UUIDs of the GPUs that MIG does not divide
  std::vector<std::string> instances;  // those of MIG
};

// Of a line that ends with "(UUID: GPU-1a)"; empty for any other.
std::string UuidIn(const std::string& line) {
  constexpr std::string_view kLabel = "(UUID: ";
  const size_t label = line.find(kLabel);
  if (label == std::string::npos) return "";
  const size_t first = label + kLabel.size();
  return line.substr(first, line.find(')', first) - first);
}

// `nvidia-smi -L` has a line for each GPU, followed by one for each of its instances.
NvidiaList ParseNvidiaList(const std::string& text) {
  NvidiaList list;
  std::istringstream lines(text);
  std::string gpu;
  for (std::string line; std::getline(lines >> std::ws, line);) {
    const std::string uuid = UuidIn(line);
    if (line.starts_with("GPU ")) {
      ++list.gpus;
      gpu = uuid;
      if (!uuid.empty()) list.whole.push_back(uuid);
    } else if (uuid.starts_with("MIG-")) {
      std::erase(list.whole, gpu);
      list.instances.push_back(uuid);
    }
  }
  return list;
}

// Empty if it is not installed.
NvidiaList ListedByNvidiaSmi(const std::filesystem::path& root) {
  for (const char* program : {"usr/lib/wsl/lib/nvidia-smi", "usr/bin/nvidia-smi"}) {
    NvidiaList list =
        ParseNvidiaList(RunToEnd({.arguments = {root / program, "-L"}}, kNvidiaSmiTimeout).output);
    if (!list.instances.empty() && !list.whole.empty()) {
      // A GPU in MIG mode may have no instance for this process, and then cannot be used.
      const Ended modes =
          RunToEnd({.arguments = {root / program, "--query-gpu=uuid,mig.mode.current",
                                  "--format=csv,noheader"}},
                   kNvidiaSmiTimeout);
      std::erase_if(list.whole, [&](const std::string& uuid) {
        return modes.output.contains(uuid + ", Enabled");
      });
    }
    if (list.gpus > 0) return list;
  }
  return {};
}

std::vector<std::string> NvidiaIds(const std::filesystem::path& root) {
  const auto opened =
      static_cast<size_t>(std::ranges::count_if(FilesIn(root / "dev"), [](const auto& device) {
        return IsNvidiaGpu(device) && CanOpenDevice(device);
      }));
  // WSL has one device file for all GPUs. Elsewhere the driver lists all GPUs of the host, also in
  // a container; but on a host, device files may be missing only because nothing has used them yet.
  const bool may_have_more =
      CanOpenDevice(root / "dev/dxg") || opened < FilesIn(root / "proc/driver/nvidia/gpus").size();
  if (opened == 0 && !may_have_more) return {};
  const NvidiaList list = ListedByNvidiaSmi(root);
  if (list.instances.empty())
    return IdsFromZero(may_have_more ? std::max(opened, list.gpus) : opened);
  // Only a UUID selects an instance. Whole GPUs come first, since a worker can use several of them.
  std::vector<std::string> ids = list.whole;
  ids.insert(ids.end(), list.instances.begin(), list.instances.end());
  return ids;
}

// As ROCm does: the nodes of the topology whose render device can be opened. A CPU's node has none.
size_t CountAmdGpus(const std::filesystem::path& root) {
  if (!CanOpenDevice(root / "dev/kfd")) return 0;
  size_t count = 0;
  for (const auto& node : FilesIn(root / "sys/class/kfd/kfd/topology/nodes")) {
    std::ifstream properties(node / "properties");
    for (std::string name, value; properties >> name >> value;) {
      if (name == "drm_render_minor" && CanOpenDevice(root / ("dev/dri/renderD" + value))) ++count;
    }
  }
  return count;
}

// The list ends at an entry that names no GPU, such as -1, or the NoDevFiles of Slurm.
VisibleGpus SelectedBy(const std::string& variable, const std::string& value) {
  VisibleGpus gpus{.selection = variable + "=" + value};
  std::istringstream ids(value);
  for (std::string id; std::getline(ids >> std::ws, id, ',');) {
    const bool is_index = id.find_first_of("0123456789") == 0;
    if (!is_index && !id.starts_with("GPU-") && !id.starts_with("MIG-")) break;
    gpus.ids.push_back(id);
  }
  return gpus;
}

// ROCR_VISIBLE_DEVICES applies first, and the other two select among the GPUs that it leaves.
VisibleGpus SelectAmdGpus(size_t count, const char* rocr, const char* hip, const char* cuda) {
  VisibleGpus gpus;
  // Slurm gives CUDA_VISIBLE_DEVICES the same value, which is then no second selection.
  if (rocr != nullptr && cuda != nullptr && std::string_view(rocr) == cuda) cuda = nullptr;
  if (hip != nullptr) {
    gpus = SelectedBy(kHipVisibleDevices, hip);
  } else if (cuda != nullptr) {
    gpus = SelectedBy(kCudaVisibleDevices, cuda);
  } else if (rocr != nullptr) {
    gpus = SelectedBy(kRocrVisibleDevices, rocr);
    gpus.ids = IdsFromZero(gpus.ids.size());
  } else {
    gpus.ids = IdsFromZero(count);
  }
  gpus.amd = true;
  return gpus;
}

}  // namespace

VisibleGpus FindGpus(const std::function<const char*(const char*)>& variable,
                     const std::filesystem::path& root) {
  const char* cuda = variable(kCudaVisibleDevices);
  const size_t amd = CountAmdGpus(root);
  // The variables do not tell the vendor: Slurm sets those of both.
  const auto nvidia = cuda == nullptr || amd > 0 ? NvidiaIds(root) : std::vector<std::string>();
  if (amd > 0 && nvidia.empty()) {
    return SelectAmdGpus(amd, variable(kRocrVisibleDevices), variable(kHipVisibleDevices), cuda);
  }
  return cuda != nullptr ? SelectedBy(kCudaVisibleDevices, cuda) : VisibleGpus{.ids = nvidia};
}

}  // namespace grapevine::local
