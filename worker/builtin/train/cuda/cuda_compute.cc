#include "worker/builtin/train/cuda/cuda_compute.h"

#include <utility>

#include "worker/builtin/backend/cuda/cuda_backend.h"
#include "worker/builtin/backend/cuda/device_links.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/train/cuda/cuda_learner.h"

namespace grapevine::train::cuda {
namespace {

using backend::Backend;
using backend::cuda::Device;
using backend::cuda::DeviceLinkMaker;
using backend::cuda::DeviceStore;
using backend::cuda::Gpus;
using backend::cuda::Made;
using backend::cuda::OpenDevice;
using backend::cuda::Precision;

// Thread-compatible.
class CudaCompute final : public Compute {
 public:
  CudaCompute(Gpus gpus, Precision precision)
      : gpus_(std::move(gpus)), precision_(precision), device_(gpus_.open[0]()) {
    for (const OpenDevice& open : gpus_.open) {
      auto device = open();
      devices_.push_back(device.get());
      backends_.push_back(backend::cuda::MakeBackend(std::move(device), precision));
    }
  }

  Backend& backend() override { return *backends_[0]; }
  int parts() const override { return static_cast<int>(backends_.size()); }
  std::string device() const override { return gpus_.name; }
  DeviceMemory memory() const override {
    const auto [free, total] = device_->Memory();
    return {.bytes = total, .free_bytes = free};
  }

  absl::StatusOr<std::unique_ptr<store::ParameterStore>> MakeStore(size_t elements,
                                                                   size_t chunk_elements) override {
    return Made<store::ParameterStore>(
        [&] { return std::make_unique<DeviceStore>(gpus_.open[0](), elements, chunk_elements); });
  }

  std::unique_ptr<links::LinkMaker> MakeLinkMaker(store::ParameterStore& store) override {
    return std::make_unique<DeviceLinkMaker>(static_cast<DeviceStore&>(store));
  }

  absl::StatusOr<std::unique_ptr<Learner>> MakeLearner(const LearnerOptions& options,
                                                       nn::Model& model,
                                                       store::ParameterStore& store) override {
    return Made<Learner>([&] {
      std::vector<Teacher> teachers;
      teachers.reserve(backends_.size());
      for (size_t i = 0; i < backends_.size(); ++i) {
        teachers.push_back({.backend = backends_[i].get(), .fetcher = gpus_.open[i]()});
      }
      return cuda::MakeLearner(options, model, static_cast<DeviceStore&>(store), precision_,
                               std::move(teachers),
                               devices_.size() > 1 ? gpus_.group(devices_) : nullptr);
    });
  }

 private:
  const Gpus gpus_;
  const Precision precision_;
  const std::unique_ptr<Device> device_;  // for memory()
  std::vector<Device*> devices_;          // of the backends
  std::vector<std::unique_ptr<Backend>> backends_;
};

}  // namespace

std::unique_ptr<Compute> MakeCompute(Gpus gpus, Precision precision) {
  return std::make_unique<CudaCompute>(std::move(gpus), precision);
}

}  // namespace grapevine::train::cuda
