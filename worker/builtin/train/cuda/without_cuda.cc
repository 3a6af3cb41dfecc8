#include "worker/builtin/train/cuda/cuda_compute.h"

// Replaces open_compute.cc in a build without CUDA.
namespace grapevine::train::cuda {

absl::StatusOr<std::unique_ptr<Compute>> OpenCompute(backend::cuda::Precision) {
  return absl::NotFoundError(
      "this grapevine-worker was built without CUDA, unlike the image grapevine-worker-cuda");
}

}  // namespace grapevine::train::cuda
