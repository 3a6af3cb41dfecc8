#include <utility>

#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/train/cuda/cuda_compute.h"

// Separate from cuda_compute.cc, which tests link without the code that finds GPUs.
namespace grapevine::train::cuda {

absl::StatusOr<std::unique_ptr<Compute>> OpenCompute(backend::cuda::Precision precision) {
  absl::StatusOr<backend::cuda::Gpus> gpus = backend::cuda::FindGpus();
  if (!gpus.ok()) return gpus.status();
  return backend::cuda::Made<Compute>([&] { return MakeCompute(*std::move(gpus), precision); });
}

}  // namespace grapevine::train::cuda
