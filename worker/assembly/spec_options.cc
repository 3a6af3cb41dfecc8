#include "worker/assembly/spec_options.h"

#include "absl/strings/ascii.h"
#include "api/validation.h"
#include "nlohmann/json.hpp"

namespace grapevine::worker {
namespace {

wire::Pace PaceOf(api::Algorithm algorithm) {
  switch (algorithm) {
    case api::Algorithm::kDPsgd:
      return wire::Pace::kNeighbours;
    case api::Algorithm::kAllReduce:
      return wire::Pace::kEveryone;
    case api::Algorithm::kAdPsgd:
    case api::Algorithm::kApSgd:
      break;
  }
  return wire::Pace::kFree;
}

optimizer::Scaling ScalingOf(const api::TrainingJobSpec& spec) {
  switch (spec.training.learning_rate_scaling) {
    case api::LearningRateScaling::kLinear:
      if (spec.algorithm == api::Algorithm::kApSgd) return optimizer::Scaling::kInStar;
      return PaceOf(spec.algorithm) == wire::Pace::kFree ? optimizer::Scaling::kByExchanges
                                                         : optimizer::Scaling::kLinear;
    case api::LearningRateScaling::kSqrt:
      return spec.algorithm == api::Algorithm::kApSgd ? optimizer::Scaling::kSqrtInStar
                                                      : optimizer::Scaling::kSqrt;
    case api::LearningRateScaling::kNone:
      return optimizer::Scaling::kNone;
  }
  return optimizer::Scaling::kLinear;
}

}  // namespace

absl::StatusOr<api::TrainingJobSpec> ParseSpec(const std::string& spec_json) {
  return api::TrainingJobSpecFromJson(nlohmann::json::parse(spec_json, nullptr, false));
}

dataset::Source SourceOf(const api::Dataset& spec) {
  return {.name = api::ToString(spec.name),
          .path = spec.path,
          .shape = {spec.shape[0], spec.shape[1], spec.shape[2]},
          .classes = spec.classes,
          .samples = spec.samples};
}

train::LearnerOptions LearnerOptionsOf(const api::Training& training, int64_t samples) {
  return {.sgd = {.momentum = static_cast<float>(training.momentum),
                  .weight_decay = static_cast<float>(training.weight_decay),
                  .nesterov = training.nesterov},
          .max_gradient_norm = training.max_gradient_norm,
          .relative_limit = training.relative_gradient_limit,
          .last_batch = static_cast<int>(samples % training.batch_size)};
}

train::TrainerOptions TrainerOptionsOf(const api::TrainingJobSpec& spec) {
  const api::Training& training = spec.training;
  const api::LearningRateSchedule& schedule = training.learning_rate_schedule;
  return {.batch_size = training.batch_size,
          .seed = static_cast<uint64_t>(training.seed),
          .schedule = {.learning_rate = training.learning_rate,
                       .scaling = ScalingOf(spec),
                       .warmup_epochs = schedule.warmup_epochs,
                       .milestones = schedule.milestones,
                       .factor = schedule.factor}};
}

script::ScriptOverrides ScriptOverridesOf(const api::TrainingJobSpec& spec) {
  const std::optional<api::LearningRateScaling>& scaling = spec.script.learning_rate_scaling;
  return {.exchanges = {.every = spec.exchange.every_steps, .per_step = spec.exchange.per_step},
          .lr_scale = scaling ? absl::AsciiStrToLower(api::ToString(*scaling)) : ""};
}

nlohmann::json ScriptSettingsOf(const api::TrainingJobSpec& spec) {
  const api::ScriptSpec& script = spec.script;
  nlohmann::json settings{{"local_buffers", script.local_buffers}};
  if (!script.averaged_buffers.empty()) settings["averaged_buffers"] = script.averaged_buffers;
  if (spec.exchange.every_steps) settings["every_steps"] = *spec.exchange.every_steps;
  if (spec.exchange.encoding == api::Encoding::kFloat32) settings["float32"] = true;
  if (script.learning_rate_ramp) settings["lr_ramp"] = *script.learning_rate_ramp;
  if (script.exchange_frozen) settings["exchange_frozen"] = *script.exchange_frozen;
  if (script.own_shards) settings["own_shards"] = *script.own_shards;
  if (script.wait_for_turns) settings["wait_for_turns"] = *script.wait_for_turns;
  if (script.gather_within_worker) settings["gather_within_worker"] = *script.gather_within_worker;
  return settings;
}

wire::ExchangePolicy ExchangePolicyOf(const api::TrainingJobSpec& spec) {
  const bool star = spec.algorithm == api::Algorithm::kApSgd;
  const wire::Pace pace = PaceOf(spec.algorithm);
  // A script counts the steps between exchanges itself.
  const double every = spec.scripted ? 1 : spec.exchange.every_steps.value_or(1);
  const double per_step = spec.exchange.per_step.value_or(1) / every;
  return {.pace = pace,
          .star = star,
          .momentum = pace == wire::Pace::kNeighbours && spec.training.momentum > 0,
          .per_step = pace == wire::Pace::kFree ? per_step : 0,
          .encoding = spec.exchange.encoding,
          .transport = spec.exchange.transport};
}

}  // namespace grapevine::worker
