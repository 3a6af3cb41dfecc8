#pragma once

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "worker/builtin/train/compute.h"

namespace grapevine::worker {

// Chooses what computes, by the job's device and precision. A CPU without instructions for BFloat16
// computes in Float32 instead and logs a warning: weights are Float32 either way, so members may
// differ in this. InvalidArgument, with the field and the values allowed here, if this worker lacks
// the device or the precision. Auto chooses the CPU only if the worker has no GPU, or no CUDA, and
// nobody has requested a GPU for it. `threads`: CPU threads per operation. `gpu`: see Environment.
absl::StatusOr<std::unique_ptr<train::Compute>> ChooseCompute(const api::Training& training,
                                                              int threads,
                                                              const std::string& gpu = {});

}  // namespace grapevine::worker
