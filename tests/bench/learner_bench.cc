// Training samples per second, from batches that are ready: what a member does when nothing is in
// its way. Prints a line of JSON.

#include <fmt/format.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <cstdio>
#include <iostream>
#include <limits>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "worker/builtin/backend/onednn/onednn_backend.h"
#include "worker/builtin/train/compute.h"
#include "worker/builtin/train/cuda/cuda_compute.h"

namespace grapevine::bench {
namespace {

using backend::cuda::Precision;

const std::map<std::string, Precision> kPrecisions = {{"Float32", Precision::kFloat32},
                                                      {"TensorFloat32", Precision::kTensorFloat32},
                                                      {"BFloat16", Precision::kBFloat16}};

struct Options {
  std::string model = "resnet20";
  int batch_size = 32;
  std::string device = "CPU";
  std::string precision = "Float32";
  int threads = 1;
  int rounds = 5;
  double seconds = 1;  // of a round
  bool paced = false;
};

// Of the data set that a model is for.
nn::ModelOptions ModelOf(const Options& options) {
  nn::ModelOptions model{.name = options.model,
                         .channels = 3,
                         .height = 32,
                         .width = 32,
                         .classes = 10,
                         .batch_size = options.batch_size};
  if (options.model == "lenet5" || options.model == "mlp") {
    model.channels = 1;
    model.height = model.width = 28;
  } else if (options.model == "resnet18" || options.model == "resnet50") {
    model.height = model.width = 224;
    model.classes = 1000;
  }
  return model;
}

absl::StatusOr<std::unique_ptr<train::Compute>> ComputeOf(const Options& options) {
  if (options.device == "GPU") {
    return train::cuda::OpenCompute(kPrecisions.at(options.precision));
  }
  return train::MakeHostCompute(options.precision == "BFloat16"
                                    ? backend::onednn::MakeBFloat16Backend(options.threads)
                                    : backend::onednn::MakeBackend(options.threads));
}

// A learner with all that it needs, and one batch.
struct Student {
  static absl::StatusOr<Student> Make(const Options& options) {
    Student student;
    auto compute = ComputeOf(options);
    if (!compute.ok()) return compute.status();
    student.compute = *std::move(compute);
    const nn::ModelOptions model_options = ModelOf(options);
    auto model = nn::MakeModel(model_options, student.compute->backend());
    if (!model.ok()) return model.status();
    student.model = *std::move(model);
    const size_t elements = student.model->layout().size;
    auto store = student.compute->MakeStore(elements, 1 << 18);
    if (!store.ok()) return store.status();
    student.store = *std::move(store);
    auto learner = student.compute->MakeLearner({.sgd = {.momentum = 0.9f, .weight_decay = 1e-4f}},
                                                *student.model, *student.store);
    if (!learner.ok()) return learner.status();
    student.learner = *std::move(learner);

    std::vector<float> weights(elements);
    student.model->InitialValues(1, weights);
    for (uint32_t chunk = 0; chunk < student.store->chunks(); ++chunk) {
      student.store->LoadWeights(chunk,
                                 std::span(weights).subspan(student.store->ChunkOffset(chunk),
                                                            student.store->ChunkElements(chunk)));
    }
    std::mt19937 random(1);
    std::uniform_real_distribution<float> uniform(-1, 1);
    student.images.resize(static_cast<size_t>(model_options.batch_size) * model_options.channels *
                          model_options.height * model_options.width);
    for (float& value : student.images) value = uniform(random);
    for (int i = 0; i < model_options.batch_size; ++i) {
      student.labels.push_back(static_cast<int32_t>(random() % model_options.classes));
    }
    return student;
  }

  train::TrainingBatch Batch(uint64_t number) const {
    return {.images = images, .labels = labels, .number = number};
  }

  // Returns when it has ended.
  void FirstStep() { learner->Step(Batch(++steps), {}, kLearningRate); }

  // As a trainer does it: if the learner works ahead, the step goes on until the next one.
  void Step() {
    learner->Begin(Batch(++steps), kLearningRate);
    if (under_way || !learner->works_ahead()) learner->End();
    under_way = learner->works_ahead();
    learner->Fetch(Batch(steps + 1));
  }

  static constexpr double kLearningRate = 0.001;

  std::unique_ptr<train::Compute> compute;
  std::unique_ptr<nn::Model> model;
  std::unique_ptr<store::ParameterStore> store;
  std::unique_ptr<train::Learner> learner;
  std::vector<float> images;
  std::vector<int32_t> labels;
  uint64_t steps = 0;
  bool under_way = false;
};

int Run(const Options& options) {
  using Clock = std::chrono::steady_clock;
  const auto seconds_since = [](Clock::time_point begin) {
    return std::chrono::duration<double>(Clock::now() - begin).count();
  };
  const Clock::time_point begin = Clock::now();
  auto student = Student::Make(options);
  if (!student.ok()) {
    fmt::print(stderr, "{}\n", std::string(student.status().message()));
    return 1;
  }
  student->FirstStep();
  const double first_step = seconds_since(begin);
  for (int i = 0; i < 4; ++i) student->Step();
  std::vector<double> rates;
  for (int round = 0; round < options.rounds; ++round) {
    if (options.paced) std::cin.ignore(std::numeric_limits<std::streamsize>::max(), '\n');
    if (!std::cin) return 0;
    const Clock::time_point from = Clock::now();
    int64_t steps = 0;
    for (; seconds_since(from) < options.seconds; ++steps) student->Step();
    rates.push_back(static_cast<double>(steps * options.batch_size) / seconds_since(from));
    if (options.paced) {
      fmt::print("{}\n", rates.back());
      std::fflush(stdout);
    }
  }
  std::ranges::sort(rates);
  fmt::print(
      "{{\"model\": \"{}\", \"batch\": {}, \"device\": \"{}\", \"precision\": \"{}\", "
      "\"samples_per_second\": {:.1f}, \"least\": {:.1f}, \"most\": {:.1f}, "
      "\"seconds_to_first_step\": {:.3f}}}\n",
      options.model, options.batch_size, options.device, options.precision, rates[rates.size() / 2],
      rates.front(), rates.back(), first_step);
  return 0;
}

}  // namespace
}  // namespace grapevine::bench

int main(int argc, char** argv) {
  grapevine::bench::Options options;
  CLI::App app("Training samples per second");
  app.add_option("--model", options.model);
  app.add_option("--batch", options.batch_size)->check(CLI::Range(2, 65536));
  app.add_option("--device", options.device)->check(CLI::IsMember({"CPU", "GPU"}));
  app.add_option("--precision", options.precision)
      ->check(CLI::IsMember({"Float32", "TensorFloat32", "BFloat16"}));
  app.add_option("--threads", options.threads, "of the CPU")->check(CLI::Range(1, 1024));
  app.add_option("--rounds", options.rounds)->check(CLI::Range(1, 1000));
  app.add_option("--seconds", options.seconds, "of a round")->check(CLI::PositiveNumber);
  app.add_flag("--paced", options.paced,
               "Await a line of input before each round and print its figure after it");
  CLI11_PARSE(app, argc, argv);
  return grapevine::bench::Run(options);
}
