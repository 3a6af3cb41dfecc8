#pragma once

#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/cuda/device_store.h"
#include "worker/builtin/nn/model.h"
#include "worker/builtin/train/learner.h"

namespace grapevine::train::cuda {

// A GPU that trains.
struct Teacher {
  backend::Backend* backend = nullptr;             // must outlive the learner
  std::unique_ptr<backend::cuda::Device> fetcher;  // another on the same GPU, for the next batch
};

// Does all of a step on GPUs: a batch goes there and a verdict comes back. The step for a whole
// batch is recorded once and then costs the host one call per GPU. Several GPUs share each batch:
// `group` sums up their gradients on the first one, which has model and store; it is null for a
// single GPU. Throws backend::cuda::OutOfMemory.
absl::StatusOr<std::unique_ptr<Learner>> MakeLearner(
    const LearnerOptions& options, nn::Model& model, backend::cuda::DeviceStore& store,
    backend::cuda::Precision precision, std::vector<Teacher> teachers,
    std::unique_ptr<backend::cuda::GpuGroup> group);

}  // namespace grapevine::train::cuda
