#include "worker/builtin/train/compute.h"

#include <utility>

#include "worker/builtin/train/host_learner.h"
#include "worker/links/host_link.h"

namespace grapevine::train {
namespace {

// Thread-compatible.
class HostCompute final : public Compute {
 public:
  explicit HostCompute(std::unique_ptr<backend::Backend> backend) : backend_(std::move(backend)) {}

  backend::Backend& backend() override { return *backend_; }
  int parts() const override { return 1; }
  std::string device() const override { return {}; }
  DeviceMemory memory() const override { return {}; }

  absl::StatusOr<std::unique_ptr<store::ParameterStore>> MakeStore(size_t elements,
                                                                   size_t chunk_elements) override {
    return std::make_unique<store::HostStore>(elements, chunk_elements);
  }

  std::unique_ptr<links::LinkMaker> MakeLinkMaker(store::ParameterStore& store) override {
    return std::make_unique<links::HostLinkMaker>(store);
  }

  absl::StatusOr<std::unique_ptr<Learner>> MakeLearner(const LearnerOptions& options,
                                                       nn::Model& model,
                                                       store::ParameterStore& store) override {
    if (options.last_batch >= 2) {
      absl::Status prepared = model.Prepare(options.last_batch);
      if (!prepared.ok()) return prepared;
    }
    return std::make_unique<HostLearner>(options, model, static_cast<store::HostStore&>(store));
  }

 private:
  const std::unique_ptr<backend::Backend> backend_;
};

}  // namespace

std::unique_ptr<Compute> MakeHostCompute(std::unique_ptr<backend::Backend> backend) {
  return std::make_unique<HostCompute>(std::move(backend));
}

}  // namespace grapevine::train
