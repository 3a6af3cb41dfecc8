#include "worker/builtin/train/cuda/cuda_compute.h"

#include <utility>

#include "worker/builtin/backend/cuda/cuda_backend.h"
#include "worker/builtin/backend/cuda/device_links.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/builtin/train/cuda/cuda_learner.h"

namespace grapevine::train::cuda {
namespace {

using backend::Backend;
using backend::cuda::Cards;
using backend::cuda::Device;
using backend::cuda::DeviceLinkMaker;
using backend::cuda::DeviceStore;
using backend::cuda::Made;
using backend::cuda::OpenDevice;
using backend::cuda::Precision;

// Thread-compatible.
class CudaCompute final : public Compute {
 public:
  CudaCompute(Cards cards, Precision precision)
      : cards_(std::move(cards)), precision_(precision), device_(cards_.open[0]()) {
    for (const OpenDevice& open : cards_.open) {
      auto device = open();
      devices_.push_back(device.get());
      backends_.push_back(backend::cuda::MakeBackend(std::move(device), precision));
    }
  }

  Backend& backend() override { return *backends_[0]; }
  int parts() const override { return static_cast<int>(backends_.size()); }
  std::string device() const override { return cards_.name; }
  DeviceMemory memory() const override {
    const auto [free, total] = device_->Memory();
    return {.bytes = total, .free_bytes = free};
  }

  absl::StatusOr<std::unique_ptr<store::ParameterStore>> MakeStore(size_t elements,
                                                                   size_t chunk_elements) override {
    return Made<store::ParameterStore>(
        [&] { return std::make_unique<DeviceStore>(cards_.open[0](), elements, chunk_elements); });
  }

  std::unique_ptr<links::LinkMaker> MakeLinkMaker(store::ParameterStore& store) override {
    return std::make_unique<DeviceLinkMaker>(static_cast<DeviceStore&>(store));
  }

  absl::StatusOr<std::unique_ptr<Learner>> MakeLearner(const LearnerOptions& options,
                                                       nn::Model& model,
                                                       store::ParameterStore& store) override {
    return Made<Learner>([&] {
      std::vector<Teacher> teachers;
      for (size_t i = 0; i < backends_.size(); ++i) {
        teachers.push_back({.backend = backends_[i].get(), .fetcher = cards_.open[i]()});
      }
      return cuda::MakeLearner(options, model, static_cast<DeviceStore&>(store), precision_,
                               std::move(teachers),
                               devices_.size() > 1 ? cards_.group(devices_) : nullptr);
    });
  }

 private:
  const Cards cards_;
  const Precision precision_;
  const std::unique_ptr<Device> device_;  // for memory()
  std::vector<Device*> devices_;          // of the backends
  std::vector<std::unique_ptr<Backend>> backends_;
};

}  // namespace

std::unique_ptr<Compute> MakeCompute(Cards cards, Precision precision) {
  return std::make_unique<CudaCompute>(std::move(cards), precision);
}

}  // namespace grapevine::train::cuda
