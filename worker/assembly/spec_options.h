#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "worker/builtin/dataset/dataset.h"
#include "worker/builtin/train/learner.h"
#include "worker/builtin/train/network_trainer.h"
#include "worker/script/script_trainer.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::worker {

// Parses the spec of Assign or SpecChanged. InvalidArgument lists all violations.
absl::StatusOr<api::TrainingJobSpec> ParseSpec(const std::string& spec_json);

// Convert a job's spec to the options of each part.
dataset::Source SourceOf(const api::Dataset& spec);
train::LearnerOptions LearnerOptionsOf(const api::Training& training, int64_t samples);
train::TrainerOptions TrainerOptionsOf(const api::TrainingJobSpec& spec);
script::ScriptOverrides ScriptOverridesOf(const api::TrainingJobSpec& spec);
// The part of the overrides that a script needs before it describes its model, under the names of
// its options.
nlohmann::json ScriptSettingsOf(const api::TrainingJobSpec& spec);
wire::ExchangePolicy ExchangePolicyOf(const api::TrainingJobSpec& spec);

}  // namespace grapevine::worker
