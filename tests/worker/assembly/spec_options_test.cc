#include "worker/assembly/spec_options.h"

#include <tuple>
#include <utility>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine::worker {
namespace {

TEST(SpecOptions, EachPartGetsWhatTheSpecSays) {
  api::TrainingJobSpec spec;
  spec.training.batch_size = 16;
  spec.training.seed = 3;
  spec.training.learning_rate = 0.5;
  spec.training.learning_rate_schedule = {
      .warmup_epochs = 1.5, .milestones = {4, 5}, .factor = 0.75};
  spec.training.max_gradient_norm = 2.5;
  spec.training.momentum = 0.25;
  spec.training.weight_decay = 0.125;
  const train::TrainerOptions trainer = TrainerOptionsOf(spec);
  EXPECT_EQ(trainer.batch_size, 16);
  EXPECT_EQ(trainer.seed, 3u);
  EXPECT_EQ(trainer.schedule.learning_rate, 0.5);
  EXPECT_EQ(trainer.schedule.warmup_epochs, 1.5);
  EXPECT_EQ(trainer.schedule.milestones, (std::vector<double>{4, 5}));
  EXPECT_EQ(trainer.schedule.factor, 0.75);
  const train::LearnerOptions learner = LearnerOptionsOf(spec.training, 1000);
  EXPECT_EQ(learner.sgd.momentum, 0.25f);
  EXPECT_EQ(learner.sgd.weight_decay, 0.125f);
  EXPECT_EQ(learner.max_gradient_norm, 2.5);
  EXPECT_TRUE(learner.relative_limit);
  spec.training.relative_gradient_limit = false;
  EXPECT_FALSE(LearnerOptionsOf(spec.training, 1000).relative_limit);
  EXPECT_EQ(learner.last_batch, 1000 % 16);
  for (const auto& [asked, taken] :
       {std::pair{api::LearningRateScaling::kLinear, optimizer::Scaling::kByExchanges},
        {api::LearningRateScaling::kSqrt, optimizer::Scaling::kSqrt},
        {api::LearningRateScaling::kNone, optimizer::Scaling::kNone}}) {
    spec.training.learning_rate_scaling = asked;
    EXPECT_EQ(TrainerOptionsOf(spec).schedule.scaling, taken);
  }
  for (const bool nesterov : {false, true}) {
    spec.training.nesterov = nesterov;
    EXPECT_EQ(LearnerOptionsOf(spec.training, 0).sgd.nesterov, nesterov);
  }

  spec.training.dataset = {.name = api::DatasetName::kSynthetic,
                           .path = "/data",
                           .shape = {3, 4, 5},
                           .classes = 7,
                           .samples = 600};
  const dataset::Source source = SourceOf(spec.training.dataset);
  EXPECT_EQ(source.name, "synthetic");
  EXPECT_EQ(source.path, "/data");
  EXPECT_EQ(source.shape, (dataset::Shape{.channels = 3, .height = 4, .width = 5}));
  EXPECT_EQ(source.classes, 7);
  EXPECT_EQ(source.samples, 600);
}

TEST(SpecOptions, ThePolicyHasTheEncodingAndTheTransportOfTheSpec) {
  api::TrainingJobSpec spec;
  api::ExchangeSpec& exchange = spec.exchange;
  EXPECT_EQ(ExchangePolicyOf(spec).encoding, std::nullopt);
  exchange.per_step = 2;
  for (const api::Encoding encoding : api::kEncodings) {
    exchange.encoding = encoding;
    EXPECT_EQ(ExchangePolicyOf(spec), (wire::ExchangePolicy{.per_step = 2, .encoding = encoding}));
  }
  exchange.transport = api::Transport::kNccl;
  EXPECT_EQ(ExchangePolicyOf(spec).transport, api::Transport::kNccl);
}

TEST(SpecOptions, TheAlgorithmSaysWhomAMemberWaitsFor) {
  for (const auto& [algorithm, pace, per_step] :
       {std::tuple{api::Algorithm::kAdPsgd, wire::Pace::kFree, 1},
        {api::Algorithm::kDPsgd, wire::Pace::kNeighbours, 0},
        {api::Algorithm::kAllReduce, wire::Pace::kEveryone, 0}}) {
    api::TrainingJobSpec spec;
    spec.algorithm = algorithm;
    EXPECT_EQ(ExchangePolicyOf(spec).pace, pace);
    EXPECT_EQ(ExchangePolicyOf(spec).momentum, pace == wire::Pace::kNeighbours);
    EXPECT_EQ(ExchangePolicyOf(spec).per_step, per_step);
  }
}

TEST(SpecOptions, TheRateCountsExchangesWhereStepsDoNotWaitForThem) {
  api::TrainingJobSpec spec;
  spec.exchange.every_steps = 16;
  EXPECT_EQ(ExchangePolicyOf(spec).per_step, 1. / 16);
  EXPECT_EQ(TrainerOptionsOf(spec).schedule.scaling, optimizer::Scaling::kByExchanges);
  spec.algorithm = api::Algorithm::kAllReduce;
  EXPECT_EQ(TrainerOptionsOf(spec).schedule.scaling, optimizer::Scaling::kLinear);
}

TEST(SpecOptions, AScriptCountsTheStepsBetweenExchangesItself) {
  api::TrainingJobSpec spec{.scripted = true};
  EXPECT_EQ(ScriptOverridesOf(spec).exchanges.per_step, std::nullopt);
  EXPECT_EQ(ScriptOverridesOf(spec).lr_scale, "");
  spec.exchange.every_steps = 16;
  spec.script.learning_rate_scaling = api::LearningRateScaling::kNone;
  EXPECT_EQ(ExchangePolicyOf(spec).per_step, 1);
  EXPECT_EQ(ScriptOverridesOf(spec).exchanges.every, 16);
  EXPECT_EQ(ScriptOverridesOf(spec).lr_scale, "none");
}

TEST(SpecOptions, WithApsgdAllExchangeWithOneMember) {
  api::TrainingJobSpec spec;
  spec.algorithm = api::Algorithm::kApSgd;
  const wire::ExchangePolicy policy = ExchangePolicyOf(spec);
  EXPECT_TRUE(policy.star);
  EXPECT_EQ(policy.pace, wire::Pace::kFree);
  EXPECT_EQ(policy.per_step, 1);
  EXPECT_EQ(policy.transport, api::Transport::kAuto);
  EXPECT_EQ(TrainerOptionsOf(spec).schedule.scaling, optimizer::Scaling::kInStar);
  spec.training.learning_rate_scaling = api::LearningRateScaling::kSqrt;
  EXPECT_EQ(TrainerOptionsOf(spec).schedule.scaling, optimizer::Scaling::kSqrtInStar);
}

TEST(ScriptSettings, HaveTheRampOnlyIfTheJobSetsIt) {
  EXPECT_FALSE(ScriptSettingsOf({}).contains("lr_ramp"));
  EXPECT_EQ(ScriptSettingsOf({.script = {.learning_rate_ramp = true}})["lr_ramp"], true);
}

TEST(ScriptSettings, AcceptGatheringWithinAWorkerOnlyIfTheJobSetsIt) {
  EXPECT_FALSE(ScriptSettingsOf({}).contains("gather_within_worker"));
  EXPECT_EQ(ScriptSettingsOf({.script = {.gather_within_worker = true}})["gather_within_worker"],
            true);
}

}  // namespace
}  // namespace grapevine::worker
