#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "nlohmann/json.hpp"

namespace grapevine::api {

inline constexpr int64_t kMaxReplicas = 10'000;

// An invalid field. Describe words it as "<path> must be <allowed>, got <found> (<hint>)".
struct Violation {
  std::string path;     // spec.training.epochs, spec.workers.removeFirst[2]
  std::string found;    // as JSON, shortened; "nothing" for a field that is missing
  std::string allowed;  // "at most 8", "unset"; empty for an unknown field
  std::string hint{};   // the reason for the rule, or what to do instead; may be empty

  bool operator==(const Violation&) const = default;
};

struct ParsedTrainingJob {
  TrainingJob job;                    // what could be read; the rest has its defaults
  std::vector<Violation> violations;  // empty: `job` may be used
};

// Reads a whole TrainingJob object and checks it for unknown fields, wrong types, values out of
// range and fields that contradict each other. Reports all violations at once, in the order of the
// fields; if there are more than about 100, only the first ones. Does not check the status and the
// metadata that the server sets.
ParsedTrainingJob ParseTrainingJob(const nlohmann::json& object);

// The same, with the violations as one InvalidArgument error, one per line.
absl::StatusOr<TrainingJob> TrainingJobFromJson(const nlohmann::json& object);

// Reads only a spec, as a worker gets it.
absl::StatusOr<TrainingJobSpec> TrainingJobSpecFromJson(const nlohmann::json& spec);

// The strings and names in `object` that are not UTF-8. An API server rejects them, so
// ParseTrainingJob does not look for them; text from a command line or a path may have some.
std::vector<Violation> FindBadText(const nlohmann::json& object);

// One per line: "spec.training.epochs must be an integer from 1 to 100000, got -1".
std::string Describe(const std::vector<Violation>& violations);

// Sets one field of a TrainingJob object before it is parsed. `assignment` is a path below spec and
// a YAML value: "training.epochs=3". InvalidArgument if it has another form or FieldAt rejects its
// path. ParseTrainingJob then checks that the field exists and may have the value.
absl::Status ApplyOverride(nlohmann::json& object, std::string_view assignment);

}  // namespace grapevine::api
