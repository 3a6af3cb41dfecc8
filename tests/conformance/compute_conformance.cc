#include "tests/conformance/compute_conformance.h"

#include <cmath>
#include <limits>
#include <random>
#include <span>
#include <thread>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "tests/reference_backend/reference_backend.h"
#include "tests/short_tests.h"
#include "tests/worker/store/mix.h"
#include "worker/builtin/dataset/image_table.h"
#include "worker/store/delta_coder.h"
#include "worker/store/host_store.h"
#include "worker/wire/delta.h"

namespace grapevine::train {
namespace {

using ::testing::Each;
using ::testing::ElementsAre;

// Naive loops over a deep model take minutes under a sanitizer, where the tests of the backends
// have seen its operations before.
std::vector<std::string> Models() {
  if (ShortTests()) return {"mlp"};
  return {"mlp", "resnet20"};
}

constexpr size_t kChunk = 1000;
constexpr int kClasses = 5;

std::unique_ptr<store::ParameterStore> StoreOf(Compute& compute, size_t elements, size_t chunk) {
  auto store = compute.MakeStore(elements, chunk);
  EXPECT_TRUE(store.ok()) << store.status();
  return *std::move(store);
}

std::vector<float> Weights(const store::ParameterStore& store) {
  std::vector<float> weights(store.elements());
  store.Read(weights);
  return weights;
}

std::vector<float> Momentum(const store::ParameterStore& store) {
  std::vector<float> momentum(store.elements());
  for (uint32_t chunk = 0; chunk < store.chunks(); ++chunk) {
    store.SnapshotMomentum(
        chunk, std::span(momentum).subspan(store.ChunkOffset(chunk), store.ChunkElements(chunk)));
  }
  return momentum;
}

double Length(const std::vector<float>& values) {
  double squares = 0;
  for (float value : values) squares += static_cast<double>(value) * value;
  return std::sqrt(squares);
}

std::vector<float> Difference(std::vector<float> a, const std::vector<float>& b) {
  for (size_t i = 0; i < a.size(); ++i) a[i] -= b[i];
  return a;
}

// A model, its store and its learner, from the same seed wherever it is computed.
struct Student {
  Student(Compute& compute, const std::string& name, int batch_size = 6,
          const LearnerOptions& options = {.sgd = {.momentum = 0.9f, .weight_decay = 1e-2f}})
      : shape{.c = 3, .h = 8, .w = 8} {
    auto made = nn::MakeModel({.name = name,
                               .channels = shape.c,
                               .height = shape.h,
                               .width = shape.w,
                               .classes = kClasses,
                               .batch_size = batch_size / compute.parts()},
                              compute.backend());
    EXPECT_TRUE(made.ok()) << made.status();
    model = *std::move(made);
    store = StoreOf(compute, model->layout().size, kChunk);
    initial.resize(store->elements());
    model->InitialValues(1, initial);
    for (uint32_t chunk = 0; chunk < store->chunks(); ++chunk) {
      store->LoadWeights(chunk, std::span(initial).subspan(store->ChunkOffset(chunk),
                                                           store->ChunkElements(chunk)));
    }
    auto teacher = compute.MakeLearner(options, *model, *store);
    EXPECT_TRUE(teacher.ok()) << teacher.status();
    learner = *std::move(teacher);
  }

  // Samples that the seed makes.
  struct Samples {
    std::vector<float> images;
    std::vector<int32_t> labels;
    uint64_t number = 0;
    TrainingBatch batch() const { return {.images = images, .labels = labels, .number = number}; }
  };
  Samples Make(int count, uint32_t seed) {
    std::mt19937 random(seed);
    std::uniform_real_distribution<float> uniform(-1, 1);
    shape.n = count;
    Samples samples{.images = std::vector<float>(shape.size()),
                    .labels = std::vector<int32_t>(count)};
    for (float& value : samples.images) value = uniform(random);
    for (int32_t& label : samples.labels) label = static_cast<int32_t>(random() % kClasses);
    return samples;
  }

  StepOutcome Step(int count, uint32_t seed, double learning_rate = 0.01) {
    return learner->Step(Make(count, seed).batch(), {}, learning_rate);
  }

  std::vector<float> Update() const { return Difference(Weights(*store), initial); }

  backend::Shape shape;
  std::unique_ptr<nn::Model> model;
  std::unique_ptr<store::ParameterStore> store;
  std::unique_ptr<Learner> learner;
  std::vector<float> initial;
};

}  // namespace

TEST_P(ComputeConformance, AStoreBeginsAtZeroInChunksOfWhichTheLastIsShorter) {
  const auto store = StoreOf(*compute_, 10, 4);
  EXPECT_EQ(store->elements(), 10u);
  EXPECT_EQ(store->chunks(), 3u);
  EXPECT_EQ(store->ChunkElements(0), 4u);
  EXPECT_EQ(store->ChunkElements(2), 2u);
  EXPECT_EQ(store->ChunkOffset(2), 8u);
  EXPECT_EQ(StoreOf(*compute_, 8, 4)->chunks(), 2u);
  EXPECT_EQ(StoreOf(*compute_, 1, 4)->chunks(), 1u);
  EXPECT_THAT(Weights(*store), Each(0.0f));
  EXPECT_THAT(Momentum(*store), Each(0.0f));
  EXPECT_EQ(store->mixes(), 0u);
}

TEST_P(ComputeConformance, AStoreKeepsWeightsAndMomentumApart) {
  const auto store = StoreOf(*compute_, 6, 4);
  store->LoadWeights(1, std::vector<float>{1, 2});
  store->LoadMomentum(1, std::vector<float>{3, 4});
  std::vector<float> weights(2);
  store->Snapshot(1, weights);
  EXPECT_THAT(weights, ElementsAre(1, 2));
  EXPECT_THAT(Weights(*store), ElementsAre(0, 0, 0, 0, 1, 2));
  EXPECT_THAT(Momentum(*store), ElementsAre(0, 0, 0, 0, 3, 4));
}

// Members on whatever they compute understand each other: what is encoded here can be mixed there.
TEST_P(ComputeConformance, ChunksAreEncodedAndMixedAsInHostMemory) {
  constexpr size_t kElements = 10'000;  // of Int8's blocks, two and a part
  const auto store = StoreOf(*compute_, kElements, kElements);
  std::mt19937 random(1);
  std::normal_distribution<float> normal(0, 1);
  std::vector<float> weights(kElements), others(kElements);
  for (float& weight : weights) weight = normal(random);
  for (float& other : others) other = normal(random);
  for (size_t i = 0; i < wire::kInt8Block; ++i) weights[i] = 0;  // a block without a scale
  for (const auto encoding :
       {api::Encoding::kFloat32, api::Encoding::kBFloat16, api::Encoding::kInt8}) {
    SCOPED_TRACE(static_cast<int>(encoding));
    store->LoadWeights(0, weights);
    std::vector<std::byte> own(wire::PayloadBytes(encoding, kElements)), peer(own.size());
    store->Encode(store->grid().RangeOf(0), encoding, own);
    const std::span<const std::byte> mine = own, theirs = peer;
    EXPECT_EQ(wire::Verify(encoding, kElements, wire::Crc32c(own), {&mine, 1}),
              wire::Soundness::kSound);
    wire::Encode(encoding, others, peer);
    std::vector<float> expected = weights;
    const wire::MixResult want = wire::MixInto(expected, encoding, own, {&theirs, 1});
    const std::span<const std::byte> pieces[] = {theirs.first(4097), theirs.subspan(4097)};
    const wire::MixResult got = store->Mix(store->grid().RangeOf(0), encoding, own, pieces);
    EXPECT_NEAR(got.distance_sq, want.distance_sq, 1e-4 * want.distance_sq);
    EXPECT_NEAR(got.norm_sq, want.norm_sq, 1e-4 * want.norm_sq);
    EXPECT_LE(Length(Difference(Weights(*store), expected)), 1e-6 * Length(expected));
    // Half the way to the other one, up to the encoding's rounding.
    for (size_t i = 0; i < kElements; ++i) {
      ASSERT_NEAR(expected[i], (weights[i] + others[i]) / 2, 0.04) << i;
    }

    std::vector<float> broken = weights;
    broken[kElements - 1] = std::numeric_limits<float>::quiet_NaN();
    store->LoadWeights(0, broken);
    store->Encode(store->grid().RangeOf(0), encoding, own);
    EXPECT_EQ(wire::Verify(encoding, kElements, wire::Crc32c(own), {&mine, 1}),
              wire::Soundness::kNotFinite);
  }
}

TEST_P(ComputeConformance, ADeltaWithAHostKeepsTheSumAndAveragesStatisticsExactly) {
  constexpr size_t kElements = 1000, kTrained = 901;
  const wire::Range range{.offset = 500, .elements = 500};
  const auto here = StoreOf(*compute_, kElements, kElements);
  store::HostStore host(kElements, kElements);
  here->LoadWeights(0, std::vector<float>(kElements, 1));
  host.LoadWeights(0, std::vector<float>(kElements, 1 + 0x1p-10f));  // two steps of the first scale
  store::DeltaCoder coders[] = {{*here, kTrained, 500}, {host, kTrained, 500}};
  const wire::Header header{.encoding = api::Encoding::kDelta3};
  std::vector<std::byte> sent[2];
  for (const int end : {0, 1}) {
    sent[end].resize(wire::DeltaBytes(header.encoding, 401) + 99 * sizeof(float));
    EXPECT_NEAR(coders[end].Encode(range, header, sent[end]), 500, 1);
  }
  for (const int end : {0, 1}) {
    EXPECT_NEAR(coders[end].Mix(range, header.encoding, sent[end], sent[1 - end]), 500 * 0x1p-20,
                1e-6);
  }
  std::vector<float> expected(kElements, 1);
  std::fill(expected.begin() + 500, expected.end(), 1 + 0x1p-11f);
  EXPECT_EQ(Weights(*here), expected);
  EXPECT_EQ(Weights(host).back(), expected.back());
  EXPECT_EQ(Weights(host)[500], expected.back());
}

TEST_P(ComputeConformance, NoAdditionIsLost) {
  constexpr int kRounds = 100;
  const auto store = StoreOf(*compute_, 300, 64);
  const auto add = [&](float value) {
    for (int i = 0; i < kRounds; ++i) store::MixIn(*store, value);
  };
  {
    std::jthread first(add, 1.0f), second(add, 2.0f);
  }
  EXPECT_THAT(Weights(*store), Each(3.0f * kRounds));
  EXPECT_EQ(store->mixes(), 2u * kRounds);
}

// Whole batches, of which a device may record one, with short ones in between.
TEST_P(ComputeConformance, StepsAgreeWithTheReference) {
  const auto reference = MakeHostCompute(backend::reference::MakeBackend());
  for (const std::string& model : Models()) {
    SCOPED_TRACE(model);
    // So many normalisations of so few samples make anything of a coarse format's rounding, and
    // each GPU normalises its own part of a batch.
    if (model == "resnet20" && (GetParam().tolerance > 0.01 || compute_->parts() > 1)) continue;
    Student expected(*reference, model), actual(*compute_, model);
    uint32_t seed = 0;
    for (const int samples : {6, 6, 6, 4, 6, 3, 6}) {
      ++seed;
      const StepOutcome want = expected.Step(samples, seed), got = actual.Step(samples, seed);
      EXPECT_TRUE(got.applied);
      EXPECT_NEAR(got.loss, want.loss, GetParam().tolerance * want.loss);
      EXPECT_EQ(got.staleness, 0u);
    }
    const std::vector<float> update = expected.Update();
    EXPECT_LE(Length(Difference(actual.Update(), update)), GetParam().tolerance * Length(update));
    const std::vector<float> momentum = Momentum(*expected.store);
    EXPECT_LE(Length(Difference(Momentum(*actual.store), momentum)),
              GetParam().tolerance * Length(momentum));
  }
}

// What is announced need not come, and its memory may hold another batch by then.
TEST_P(ComputeConformance, StepsMayBeToldOfTheNextBatch) {
  Student unaware(*compute_, "mlp"), told(*compute_, "mlp");
  std::vector<Student::Samples> batches;
  for (uint32_t i = 0; i < 12; ++i) {
    batches.push_back(told.Make(i % 4 == 3 ? 5 : 6, i));
    batches.back().number = i + 1;
  }
  Student::Samples memory;
  for (size_t i = 0; i + 1 < batches.size(); ++i) {
    unaware.Step(static_cast<int>(batches[i].labels.size()), static_cast<uint32_t>(i));
    const bool comes = i % 3 != 1;
    memory = batches[comes ? i + 1 : 0];
    told.learner->Step(batches[i].batch(), memory.batch(), 0.01);
  }
  const std::vector<float> update = unaware.Update();
  EXPECT_LE(Length(Difference(told.Update(), update)), 1e-4 * Length(update));
}

// A trainer does it where the learner works ahead.
TEST_P(ComputeConformance, AStepMayBeginBeforeTheLastOneHasEnded) {
  Student patient(*compute_, "mlp"), hasty(*compute_, "mlp");
  if (!hasty.learner->works_ahead()) GTEST_SKIP() << "one step at a time";
  std::vector<StepOutcome> wanted, found;
  for (uint32_t i = 0; i < 12; ++i) {
    const int samples = i % 4 == 3 ? 5 : 6;
    const double learning_rate = 0.01 * (1 + i % 3);
    wanted.push_back(patient.Step(samples, i, learning_rate));
    hasty.learner->Begin(hasty.Make(samples, i).batch(), learning_rate);
    if (i > 0) found.push_back(hasty.learner->End());
    hasty.learner->Fetch(hasty.Make(6, i + 1).batch());
  }
  found.push_back(hasty.learner->End());
  for (size_t i = 0; i < wanted.size(); ++i) {
    EXPECT_TRUE(found[i].applied);
    EXPECT_NEAR(found[i].loss, wanted[i].loss, 1e-4 * wanted[i].loss) << i;
  }
  const std::vector<float> update = patient.Update();
  EXPECT_LE(Length(Difference(hasty.Update(), update)), 1e-4 * Length(update));
}

// The images that augmentation on the CPU makes, made where the steps are computed.
TEST_P(ComputeConformance, ADeviceMakesTheImagesOfATableItself) {
  if (compute_->device().empty()) GTEST_SKIP() << "the CPU gets its images from the prefetch";
  std::mt19937 random(1);
  constexpr int kSamples = 20;
  std::vector<uint8_t> pixels, labels;
  for (int i = 0; i < kSamples * 3 * 8 * 8; ++i) pixels.push_back(random() % 256);
  for (int i = 0; i < kSamples; ++i) labels.push_back(random() % kClasses);
  const dataset::ImageTable table({.shape = {3, 8, 8},
                                   .classes = kClasses,
                                   .mean = {0.5, 0.4, 0.3},
                                   .deviation = {0.2, 0.3, 0.4},
                                   .max_shift = 2},
                                  dataset::InOrder(dataset::InMemory(pixels), 0, 3 * 8 * 8, labels),
                                  {});
  const optimizer::SgdOptions sgd{.momentum = 0.9f};
  Student given(*compute_, "mlp", 6, {.sgd = sgd}),
      placing(*compute_, "mlp", 6, {.sgd = sgd, .table = &table});
  for (int64_t step = 0; step < 8; ++step) {
    Student::Samples samples;
    std::vector<dataset::Placement> placements;
    for (int i = 0; i < (step % 3 == 2 ? 4 : 6); ++i) {
      const auto index = static_cast<int64_t>(random() % kSamples);
      std::vector<float> image(table.shape().elements());
      samples.labels.push_back(table.GetAugmented(1, step, index, image));
      samples.images.insert(samples.images.end(), image.begin(), image.end());
      placements.push_back(table.Place(1, step, index));
    }
    const StepOutcome want = given.learner->Step(samples.batch(), {}, 0.01);
    const StepOutcome got =
        placing.learner->Step({.labels = samples.labels, .placements = placements}, {}, 0.01);
    EXPECT_TRUE(got.applied);
    EXPECT_NEAR(got.loss, want.loss, 1e-4 * want.loss);
  }
  const std::vector<float> update = given.Update();
  EXPECT_GT(Length(update), 0);
  EXPECT_LE(Length(Difference(placing.Update(), update)), 1e-4 * Length(update));
}

TEST_P(ComputeConformance, StepsLearnABatchByHeart) {
  for (const std::string& model : Models()) {
    Student student(*compute_, model);
    const double first = student.Step(6, 1).loss;
    for (int step = 0; step < 30; ++step) student.Step(6, 1);
    EXPECT_LT(student.Step(6, 1).loss, 0.1 * first) << model;
  }
}

TEST_P(ComputeConformance, AnEvaluationBetweenStepsChangesNoStep) {
  Student alone(*compute_, Models().back()), interrupted(*compute_, Models().back());
  const int samples = interrupted.model->batch_size();
  ASSERT_TRUE(interrupted.model->Prepare(samples - 1).ok());
  for (uint32_t seed = 1; seed <= 5; ++seed) {
    alone.Step(6, seed);
    interrupted.Step(6, seed);
    const std::vector<float> other(interrupted.initial.size(), 0.1f);
    interrupted.model->LoadWeights(other);
    const std::vector<float> images(interrupted.shape.size() / interrupted.shape.n * samples);
    const std::vector<int32_t> labels(samples);
    interrupted.model->Evaluate({.images = images, .labels = labels});
  }
  const std::vector<float> update = alone.Update();
  EXPECT_LE(Length(Difference(interrupted.Update(), update)), 1e-4 * Length(update));
}

TEST_P(ComputeConformance, WhatIsNotFiniteIsNotApplied) {
  Student student(*compute_, Models().back());
  for (uint32_t seed = 1; seed <= 3; ++seed) student.Step(6, seed);
  const std::vector<float> before = Weights(*student.store), momentum = Momentum(*student.store);
  std::vector<float> images(student.shape.size(), 1.0f);
  images[3] = std::numeric_limits<float>::quiet_NaN();
  const std::vector<int32_t> labels(student.shape.n);
  EXPECT_FALSE(student.learner->Step({.images = images, .labels = labels}, {}, 0.1).applied);
  EXPECT_EQ(Weights(*student.store), before);
  EXPECT_EQ(Momentum(*student.store), momentum);
  EXPECT_TRUE(student.Step(6, 9).applied);
  EXPECT_NE(Weights(*student.store), before);
}

TEST_P(ComputeConformance, AGradientThatIsTooLongIsShortened) {
  Student free(*compute_, "mlp", 6, {}), held(*compute_, "mlp", 6, {.max_gradient_norm = 0.01}),
      loose(*compute_, "mlp", 6, {.max_gradient_norm = 1e6});
  for (Student* student : {&free, &held, &loose}) student->Step(6, 1, 0.5);
  EXPECT_NEAR(Length(held.Update()), 0.5 * 0.01, 1e-5);
  EXPECT_GT(Length(free.Update()), 0.1);
  EXPECT_NEAR(Length(loose.Update()), Length(free.Update()), 1e-4 * Length(free.Update()));
}

TEST_P(ComputeConformance, AGradientMuchLongerThanTheLastOnesIsShortened) {
  Student free(*compute_, "mlp", 6, {}), held(*compute_, "mlp", 6, {.relative_limit = true});
  for (Student* student : {&free, &held}) student->Step(6, 1, 1e-2);
  const auto before = Length(free.Update());
  EXPECT_NEAR(Length(held.Update()), before, 1e-3 * before) << "the first is not limited";
  // Inputs 30 times as large make a gradient that is far more than twice as long.
  std::vector<float> images(free.shape.size());
  for (size_t i = 0; i < images.size(); ++i) images[i] = 30.0f * static_cast<float>(i % 7);
  const std::vector<int32_t> labels(free.shape.n);
  for (Student* student : {&free, &held}) {
    student->learner->Step({.images = images, .labels = labels}, {}, 1e-2);
  }
  EXPECT_GT(Length(free.Update()), 10 * before);
  EXPECT_GT(Length(free.Update()), 0.4);
  EXPECT_NEAR(Length(held.Update()), 0.2, before) << "a harmless step is allowed";
  // At this rate the limit follows the recent gradients.
  held.learner->Step({.images = images, .labels = std::vector<int32_t>(free.shape.n, 1)}, {}, 1);
  const double mean = before + (0.2 - before) / 64;
  EXPECT_NEAR(Length(held.Update()), 200 * mean, 0.2 + before);
}

// With a learning rate of 0 a step leaves what others add as it is, to the last one.
TEST_P(ComputeConformance, AStepLosesNothingOfWhatIsAddedMeanwhile) {
  constexpr int kRounds = 50;
  Student student(*compute_, "mlp", 6, {});
  for (uint32_t chunk = 0; chunk < student.store->chunks(); ++chunk) {
    student.store->LoadWeights(chunk, std::vector<float>(student.store->ChunkElements(chunk)));
  }
  uint64_t staleness = 0;
  {
    std::jthread peer([&] {
      for (int i = 0; i < kRounds; ++i) store::MixIn(*student.store, 1.0f / 64);
    });
    while (student.store->mixes() < kRounds) staleness += student.Step(6, 1, 0).staleness;
  }
  EXPECT_THAT(Weights(*student.store), Each(kRounds / 64.0f));
  EXPECT_LE(staleness, static_cast<uint64_t>(kRounds));
}

}  // namespace grapevine::train
