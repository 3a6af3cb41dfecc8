#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/builtin/backend/cuda/device.h"

namespace grapevine::backend::cuda {

// The exit status of a process whose GPU has failed: its memory is lost, but a new process may find
// the GPU working again.
inline constexpr int kGpuFailed = 3;

using OpenDevice = std::function<std::unique_ptr<Device>()>;

// The GPUs to compute on. The first has store and model, the others do a share of each batch.
struct Gpus {
  std::string name;
  std::vector<OpenDevice> open;  // each opens its GPU several times: for training, for each store
  // Joins one device on each GPU, in their order; only for several GPUs.
  std::function<std::unique_ptr<GpuGroup>(std::span<Device* const> devices)> group;
};

// Finds the GPUs that this process may use. NotFound if there is none. FailedPrecondition if the
// driver or a GPU is too old, with what is needed and what was found.
absl::StatusOr<Gpus> FindGpus();

// Whether cuDNN computes all three products of a convolution on a GPU that need not be in this
// machine: `gpu` is the JSON that cuDNN writes about its properties. `capability`: 90 for 9.0.
absl::Status CheckConvolution(const ProductsOptions& options, const std::string& gpu,
                              int capability);

}  // namespace grapevine::backend::cuda
