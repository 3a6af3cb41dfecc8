#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "worker/builtin/backend/backend.h"
#include "worker/builtin/nn/model.h"
#include "worker/builtin/train/learner.h"
#include "worker/links/link_maker.h"
#include "worker/store/parameter_store.h"

namespace grapevine::train {

struct DeviceMemory {
  uint64_t bytes = 0;
  uint64_t free_bytes = 0;
};

// The device that a job computes on: a CPU, or a GPU with memory of its own. One Compute makes the
// model, store and learner of a job, and must outlive them. ResourceExhausted if its memory does
// not suffice.
//
// Thread-compatible.
class Compute {
 public:
  virtual ~Compute() = default;

  virtual backend::Backend& backend() = 0;
  // The number of equal parts, of at least 3 samples, that a learner cuts each batch into. The
  // model takes one part at a time.
  virtual int parts() const = 0;
  // The GPU's name and memory, such as "NVIDIA H100, 80 GiB"; empty for the CPU, where training
  // steps need all cores.
  virtual std::string device() const = 0;
  // The GPU's memory now; zeros for the CPU. Thread-safe.
  virtual DeviceMemory memory() const = 0;
  virtual absl::StatusOr<std::unique_ptr<store::ParameterStore>> MakeStore(
      size_t elements, size_t chunk_elements) = 0;
  // For both, `store` is one of MakeStore. It and `model` must outlive what is made.
  virtual std::unique_ptr<links::LinkMaker> MakeLinkMaker(store::ParameterStore& store) = 0;
  virtual absl::StatusOr<std::unique_ptr<Learner>> MakeLearner(const LearnerOptions& options,
                                                               nn::Model& model,
                                                               store::ParameterStore& store) = 0;
};

// Everything in host memory.
std::unique_ptr<Compute> MakeHostCompute(std::unique_ptr<backend::Backend> backend);

}  // namespace grapevine::train
