#pragma once

#include <memory>

#include "absl/status/statusor.h"
#include "worker/builtin/backend/cuda/cuda_device.h"
#include "worker/builtin/train/compute.h"

namespace grapevine::train::cuda {

// Computes on all GPUs that this process may use. NotFound if there is none. FailedPrecondition if
// the driver or a GPU is too old, with what is needed and what was found. ResourceExhausted if a
// GPU's memory is full.
absl::StatusOr<std::unique_ptr<Compute>> OpenCompute(backend::cuda::Precision precision);

// Computes on these GPUs.
std::unique_ptr<Compute> MakeCompute(backend::cuda::Gpus gpus, backend::cuda::Precision precision);

}  // namespace grapevine::train::cuda
