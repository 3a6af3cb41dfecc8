#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <vector>

namespace grapevine::local {

inline constexpr char kCudaVisibleDevices[] = "CUDA_VISIBLE_DEVICES";
inline constexpr char kHipVisibleDevices[] = "HIP_VISIBLE_DEVICES";
inline constexpr char kRocrVisibleDevices[] = "ROCR_VISIBLE_DEVICES";

// The GPUs that this process may use. An instance of MIG counts as a GPU.
struct VisibleGpus {
  // As a child process needs them in CUDA_VISIBLE_DEVICES and HIP_VISIBLE_DEVICES.
  std::vector<std::string> ids;
  bool amd = false;
  std::string selection;  // the variable that names them, as NAME=value; empty: none is set
  int divided_among = 1;  // `ids` is only this process's part if several divide the same GPUs
};

// Returns the GPUs that a variable names, or else those whose device files can be opened. AMD's
// count only on a node without NVIDIA's. `variable` is as getenv, and `root` has dev, proc, sys
// and usr. This may take seconds: it wakes idle GPUs, and may run nvidia-smi.
VisibleGpus FindGpus(const std::function<const char*(const char*)>& variable,
                     const std::filesystem::path& root = "/");

}  // namespace grapevine::local
