// Trains jobs in simulated time. All is real but time and network: the operator's coordinator and
// planner, gossip, gradients. For each line of the input, {"spec": a TrainingJob's, "slow": how
// many times as long the last worker takes for a step}, writes the line with what came of it.
// tables.py runs it.

#include <algorithm>
#include <cmath>
#include <iostream>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/training_job.h"
#include "base/check.h"
#include "base/log.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"
#include "operator/coordinator/coordinator.h"
#include "operator/training_job/decide.h"
#include "tests/manual_clock.h"
#include "tests/simulation/in_process_worker.h"
#include "tests/simulation/job_world.h"
#include "worker/assembly/spec_options.h"
#include "worker/builtin/backend/onednn/onednn_backend.h"
#include "worker/builtin/nn/model.h"
#include "worker/builtin/optimizer/clip.h"
#include "worker/builtin/train/evaluation.h"
#include "worker/builtin/train/sgd_step.h"
#include "worker/train/permutation.h"

namespace grapevine {
namespace {

using gossip::JobWorld;
using gossip::MemberId;

constexpr Duration kStepTime = 10ms;
constexpr Duration kJitter = 1ms;  // the most by which a step takes longer

// The graph that the operator makes once all workers are ready.
graph::Graph GraphByOperator(const api::TrainingJobSpec& spec) {
  const coordinator::JobKey key{"default", "simulated"};
  ManualClock clock;
  coordinator::Coordinator coordinator(clock, [](const coordinator::JobKey&) {});
  coordinator.EnsureJob(key, {.uid = "u", .batch_size = 32, .data_epochs = 1});
  training_job::Observed observed;
  observed.job.metadata.name = key.name;
  observed.job.metadata.uid = "u";
  observed.job.spec = spec;
  std::vector<std::unique_ptr<simulation::InProcessWorker>> workers;
  for (int slot = 0; slot < spec.workers.replicas; ++slot) {
    const std::string name = fmt::format("{}-{}-0", key.name, slot);
    observed.pods.push_back({.name = name,
                             .uid = name,
                             .slot = slot,
                             .state = training_job::WorkerPod::State::kRunning});
    workers.push_back(std::make_unique<simulation::InProcessWorker>(simulation::ImitatedWorker::Pod{
        .name_space = key.name_space, .job = key.name, .name = name, .uid = name}));
    workers.back()->Connect(coordinator);
  }
  for (int turn = 0; turn < 3; ++turn) {
    for (const auto& worker : workers) worker->Answer(coordinator);
    clock.Advance(200ms);
    observed.coordinator = coordinator.Observe(key);
    observed.now = clock.Now();
    coordinator.Apply(key, training_job::Decide(observed).directives);
  }
  return *coordinator.Observe(key).graph;
}

// The trainers of all members, which share one model to compute with.
class Trainers {
 public:
  Trainers(const api::TrainingJobSpec& spec, nn::Model& model, const dataset::Dataset& dataset)
      : options_(worker::TrainerOptionsOf(spec)),
        members_(spec.workers.replicas),
        model_(model),
        dataset_(dataset),
        samples_(dataset.size(dataset::Split::kTrain)),
        batches_(train::BatchesPerEpoch(samples_, options_.batch_size)),
        total_(batches_ * spec.training.epochs),
        learner_(worker::LearnerOptionsOf(spec.training, samples_)),
        gradient_(model.layout().trained_size),
        statistics_(model.layout().size - model.layout().trained_size),
        images_(options_.batch_size * dataset.shape().elements()),
        labels_(options_.batch_size) {}

  void Add(MemberId id, store::HostStore& store) {
    trainers_.emplace(id, Trainer{.algorithm = {store, model_.layout(), learner_.sgd},
                                  .schedule = optimizer::Schedule(options_.schedule),
                                  .weights = std::vector<float>(model_.layout().size)});
  }
  void Begin(MemberId id) {
    Trainer& trainer = trainers_.at(id);
    trainer.algorithm.ReadWeights(trainer.weights);
  }
  // Takes the next batch of the job, as members take leases, and applies its gradient.
  void End(MemberId id, const store::HostStore& store) {
    if (done()) return;
    Trainer& trainer = trainers_.at(id);
    const int64_t epoch = steps_ / batches_, batch = steps_ % batches_;
    const double rate = trainer.schedule.NextRate(
        static_cast<double>(steps_++) / static_cast<double>(batches_), members_, store.mixes());
    if (batch == 0) order_ = train::Permutation(options_.seed, epoch, samples_);
    const int64_t n = train::BatchSamples(batch, samples_, options_.batch_size);
    const size_t elements = dataset_.shape().elements();
    for (int64_t i = 0; i < n; ++i) {
      labels_[i] =
          dataset_.GetAugmented(options_.seed, epoch, order_[batch * options_.batch_size + i],
                                std::span(images_).subspan(i * elements, elements));
    }
    model_.LoadWeights(trainer.weights);
    const nn::StepResult result = model_.ForwardBackward(
        {.images = std::span(images_).first(n * elements), .labels = std::span(labels_).first(n)},
        gradient_, statistics_);
    const auto finite = [](float value) { return std::isfinite(value); };
    if (!std::isfinite(result.loss) || !std::ranges::all_of(gradient_, finite)) return;
    if (learner_.max_gradient_norm) {
      optimizer::ClipToNorm(gradient_, *learner_.max_gradient_norm);
    }
    if (learner_.relative_limit) trainer.limit.Clip(gradient_, rate);
    trainer.algorithm.OnGradient(gradient_, statistics_, rate);
  }
  bool done() const { return steps_ == total_; }

 private:
  struct Trainer {
    train::SgdStep algorithm;
    optimizer::Schedule schedule;
    optimizer::RelativeLimit limit;
    std::vector<float> weights;  // at which the gradient is taken
  };

  const train::TrainerOptions options_;
  const int members_;
  nn::Model& model_;
  const dataset::Dataset& dataset_;
  const int64_t samples_, batches_, total_;
  const train::LearnerOptions learner_;
  std::map<MemberId, Trainer> trainers_;
  std::vector<float> gradient_, statistics_, images_;
  std::vector<int32_t> labels_, order_;
  int64_t steps_ = 0;
};

absl::StatusOr<nlohmann::json> Run(const nlohmann::json& run) {
  const auto spec = worker::ParseSpec(run.at("spec").dump());
  if (!spec.ok()) return spec.status();
  const auto dataset = dataset::Open(worker::SourceOf(spec->training.dataset));
  if (!dataset.ok()) return dataset.status();
  const dataset::Shape& shape = (*dataset)->shape();
  const auto backend = backend::onednn::MakeBackend(/*threads=*/1);
  const int batch_size = spec->training.batch_size;
  const auto model = nn::MakeModel({.name = api::ToString(spec->training.model),
                                    .channels = shape.channels,
                                    .height = shape.height,
                                    .width = shape.width,
                                    .classes = (*dataset)->classes(),
                                    .batch_size = batch_size},
                                   *backend);
  if (!model.ok()) return model.status();

  const auto seed = static_cast<uint64_t>(spec->training.seed);
  const size_t elements = (*model)->layout().size;
  JobWorld world({.seed = seed,
                  .grid = {.elements = elements, .chunk_elements = wire::kChunkElements},
                  .policy = worker::ExchangePolicyOf(*spec),
                  .trainer_waits = true,
                  .most_delay = 200us});
  world.SetGraph(GraphByOperator(*spec));
  Trainers trainers(*spec, **model, **dataset);
  std::vector<float> weights(elements);
  (*model)->InitialValues(seed, weights);
  std::vector<MemberId> ids = world.living();
  for (const MemberId id : ids) {
    world.store(id).Load(weights);
    trainers.Add(id, world.store(id));
  }
  const MemberId last = ids.back();
  if (spec->algorithm == api::Algorithm::kApSgd) ids.erase(ids.begin());  // the centre
  world.RunFor(kStepTime);
  const Time begun = world.now();
  Time ended = begun;
  world.Train(
      ids, {.step_time =
                [&](MemberId id) {
                  const auto jitter = static_cast<int64_t>(world.random()() % kJitter.count());
                  return (kStepTime + Duration(jitter)) * (id == last ? run.value("slow", 1) : 1);
                },
            .begin = [&](MemberId id, store::HostStore&) { trainers.Begin(id); },
            .end =
                [&](MemberId id, store::HostStore& store) {
                  if (!trainers.done()) ended = world.now();
                  trainers.End(id, store);
                }});
  while (!trainers.done()) world.RunFor(kStepTime);

  const std::vector<double> mean = world.MeanWeights();
  std::ranges::copy(mean, weights.begin());
  const train::Pass pass{.batch_size = batch_size};
  if (auto status = train::Recalibrate(**model, **dataset, weights, pass); !status.ok())
    return status;
  const auto evaluation = train::Evaluate(**model, **dataset, weights, pass);
  if (!evaluation.ok()) return evaluation.status();
  int64_t bytes = 0;
  for (const MemberId id : world.living()) bytes += world.sent_bytes(id);
  nlohmann::json result = run;
  result["accuracy"] = evaluation->accuracy;
  result["seconds"] = ToSeconds(ended - begun);
  result["bytes"] = bytes;
  return result;
}

int Main() {
  GRAPEVINE_CHECK(StartLog({.level = "off"}).ok());
  for (std::string line; std::getline(std::cin, line);) {
    const auto result = Run(nlohmann::json::parse(line));
    if (!result.ok()) {
      std::cerr << result.status().message() << "\n";
      return 1;
    }
    std::cout << *result << std::endl;
  }
  return 0;
}

}  // namespace
}  // namespace grapevine

int main() { return grapevine::Main(); }
