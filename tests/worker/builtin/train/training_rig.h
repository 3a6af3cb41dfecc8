#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <vector>

#include "tests/reference_backend/reference_backend.h"
#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/train/host_learner.h"
#include "worker/builtin/train/network_trainer.h"
#include "worker/train/permutation.h"

namespace grapevine::train {

// One member without a coordinator or peers: what a trainer needs around it, from a seed.
struct TrainingRig {
  struct Options {
    dataset::Source source = {.name = "digits"};
    std::string model = "mlp";
    int64_t batch_size = 32;
    uint64_t seed = 1;
    double learning_rate = 0.05;
    std::vector<double> milestones;
    std::optional<double> max_gradient_norm;
    std::function<void()> on_step = [] {};
    std::function<void(absl::Status)> on_failure = [](const absl::Status&) {};
    std::function<void(const Activity&)> on_activity = [](const Activity&) {};
  };

  explicit TrainingRig(const Options& options) {
    backend = backend::reference::MakeBackend();
    dataset = *dataset::Open(options.source);
    const dataset::Shape& shape = dataset->shape();
    model = *nn::MakeModel({.name = options.model,
                            .channels = shape.channels,
                            .height = shape.height,
                            .width = shape.width,
                            .classes = dataset->classes(),
                            .batch_size = static_cast<int>(options.batch_size)},
                           *backend);
    store = std::make_unique<store::HostStore>(model->layout().size, 1 << 12);
    std::vector<float> initial(model->layout().size);
    model->InitialValues(options.seed, initial);
    for (uint32_t chunk = 0; chunk < store->chunks(); ++chunk) {
      store->LoadWeights(chunk, std::span(initial).subspan(store->ChunkOffset(chunk),
                                                           store->ChunkElements(chunk)));
    }
    batches = BatchesPerEpoch(dataset->size(dataset::Split::kTrain), options.batch_size);
    leases = std::make_unique<LeaseQueue>(
        LeaseQueueOptions{.batches_per_epoch = batches, .seed = options.seed});
    learner = std::make_unique<HostLearner>(
        LearnerOptions{.sgd = {.momentum = 0.9f, .weight_decay = 1e-4f},
                       .max_gradient_norm = options.max_gradient_norm},
        *model, *store);
    trainer = std::make_unique<NetworkTrainer>(
        TrainerOptions{
            .batch_size = options.batch_size,
            .seed = options.seed,
            .schedule = {.learning_rate = options.learning_rate, .milestones = options.milestones},
            .on_step = options.on_step,
            .on_activity = options.on_activity,
            .on_failure = options.on_failure},
        *learner, *model, *dataset, *store, *leases);
  }

  // Leases epochs [0, n), one lease each.
  void GrantEpochs(int64_t n) {
    for (int64_t e = 0; e < n; ++e) {
      ASSERT_TRUE(leases->Add(static_cast<uint64_t>(e + 1), {{e, 0, batches}}).ok());
    }
  }

  std::vector<float> Weights() const {
    std::vector<float> weights(store->elements());
    store->Read(weights);
    return weights;
  }

  std::unique_ptr<backend::Backend> backend;
  std::unique_ptr<const dataset::Dataset> dataset;
  std::unique_ptr<nn::Model> model;
  std::unique_ptr<store::HostStore> store;
  int64_t batches = 0;
  std::unique_ptr<LeaseQueue> leases;
  std::unique_ptr<HostLearner> learner;
  std::unique_ptr<NetworkTrainer> trainer;
};

}  // namespace grapevine::train
