#include "worker/builtin/nn/model.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "fmt/core.h"
#include "worker/builtin/nn/loss.h"
#include "worker/builtin/nn/models.h"
#include "worker/builtin/nn/network.h"

namespace grapevine::nn {

using backend::Mode;

namespace {

struct Maker {
  std::string_view name;
  decltype(&MakeMlp) make;
};
constexpr Maker kMakers[] = {
    {"mlp", MakeMlp},           {"lenet5", MakeLenet5}, {"resnet20", MakeResnet20},
    {"resnet56", MakeResnet56}, {"vgg16", MakeVgg16},   {"resnet18", MakeResnet18},
    {"resnet50", MakeResnet50},
};

}  // namespace

Model::Model(std::unique_ptr<Network> full, Build build, backend::Backend& backend)
    : full_(std::move(full)),
      build_(std::move(build)),
      backend_(backend),
      padded_images_(full_->image_shape().size()),
      logits_(full_->logits_shape().size()),
      logits_gradient_(logits_.size()) {}

Model::~Model() = default;

const store::ParameterLayout& Model::layout() const { return full_->layout(); }

int Model::batch_size() const { return full_->image_shape().n; }

void Model::InitialValues(uint64_t seed, std::span<float> out) const {
  full_->InitialValues(seed, out);
}

void Model::LoadWeights(std::span<const float> flat) {
  flat_ = flat;
  full_->Load(flat);
  short_loaded_ = false;
}

absl::Status Model::Prepare(int n) {
  absl::StatusOr<std::unique_ptr<Network>> made = build_(n, backend_);
  if (!made.ok()) return made.status();
  short_ = *std::move(made);
  short_loaded_ = false;
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<Model>> Model::CopyOn(backend::Backend& backend) const {
  absl::StatusOr<std::unique_ptr<Network>> full = build_(batch_size(), backend);
  if (!full.ok()) return full.status();
  return std::make_unique<Model>(*std::move(full), build_, backend);
}

Network& Model::ForTraining(int n) {
  GRAPEVINE_CHECK(n >= 2 && n <= batch_size());
  if (n == batch_size()) return *full_;
  if (short_ == nullptr || short_->image_shape().n != n) {
    GRAPEVINE_CHECK(Prepare(n).ok());  // the same shapes fitted for batch_size
  }
  if (!short_loaded_) short_->Load(flat_);
  short_loaded_ = true;
  return *short_;
}

StepResult Model::ForwardBackward(const Batch& batch, std::span<float> gradient_out,
                                  std::span<float> statistics_out) {
  Network& network = ForTraining(batch.n());
  network.images().Write(batch.images);
  network.Forward(Mode::kTraining);
  const size_t size = network.logits_shape().size();
  const std::span<float> logits = std::span(logits_).first(size);
  const std::span<float> gradient = std::span(logits_gradient_).first(size);
  network.logits().Read(logits);
  const LossResult loss =
      SoftmaxCrossEntropy(logits, network.logits_shape().c, batch.labels, gradient);
  network.logits().WriteGradient(gradient);
  network.Backward();
  network.ReadGradients(gradient_out);
  network.ReadStatistics(statistics_out);
  return {.loss = loss.sum / batch.n(), .correct = loss.correct};
}

EvaluationResult Model::Evaluate(const Batch& batch) {
  GRAPEVINE_CHECK(batch.n() >= 1 && batch.n() <= full_->image_shape().n);
  std::span<const float> images = batch.images;
  if (images.size() < padded_images_.size()) {
    // In inference samples do not affect each other: the rest of a short batch may be anything.
    std::copy(images.begin(), images.end(), padded_images_.begin());
    images = padded_images_;
  }
  full_->images().Write(images);
  full_->Forward(Mode::kInference);
  full_->logits().Read(logits_);
  const LossResult loss = SoftmaxCrossEntropy(logits_, full_->logits_shape().c, batch.labels, {});
  return {.loss_sum = loss.sum, .correct = loss.correct};
}

void Model::ForwardStatistics(const Batch& batch, std::span<float> statistics_out) {
  Network& network = ForTraining(batch.n());
  network.images().Write(batch.images);
  network.Forward(Mode::kTraining);
  network.ReadStatistics(statistics_out);
}

absl::StatusOr<std::unique_ptr<Model>> MakeModel(const ModelOptions& options,
                                                 backend::Backend& backend) {
  if (options.batch_size < 2 || options.classes < 2) {
    return absl::InvalidArgumentError(
        fmt::format("the batch size and the number of classes must be at least 2, got {} and {}",
                    options.batch_size, options.classes));
  }
  const auto make = std::ranges::find(kMakers, options.name, &Maker::name);
  if (make == std::end(kMakers)) {
    std::string names;
    for (const Maker& maker : kMakers) names += fmt::format(" {}", maker.name);
    return absl::InvalidArgumentError(
        fmt::format("unknown model \"{}\"; known models:{}", options.name, names));
  }
  Model::Build build = [options, make = make->make](int n, backend::Backend& where) {
    return make({n, options.channels, options.height, options.width}, options.classes, where);
  };
  absl::StatusOr<std::unique_ptr<Network>> full = build(options.batch_size, backend);
  if (!full.ok()) return full.status();
  return std::make_unique<Model>(*std::move(full), std::move(build), backend);
}

}  // namespace grapevine::nn
