#include "worker/script/message_fields.h"

#include <cmath>
#include <utility>
#include <vector>

#include "api/object_fields.h"
#include "nlohmann/json.hpp"

namespace grapevine::script {
namespace {

std::optional<double> NumberField(const nlohmann::json& body, const char* name) {
  const nlohmann::json& value = api::Child(body, name);
  return value.is_number() ? std::optional(value.get<double>()) : std::nullopt;
}

}  // namespace

ScriptReport ReportIn(const nlohmann::json& any) {
  return {.steps = {.count = api::Integer(any, "steps"),
                    .rate = NumberField(any, "rate_sum").value_or(0),
                    .decay = NumberField(any, "decay_sum").value_or(0),
                    .bound = NumberField(any, "bound_sum").value_or(0),
                    .length = NumberField(any, "step_length")},
          .done = api::Integer(any, "done"),
          .skipped = api::Integer(any, "skipped"),
          .untrained = api::Integer(any, "untrained"),
          .resets = api::Integer(any, "resets"),
          .training_changed = api::Child(any, "training_changed") == true,
          .step_seconds = NumberField(any, "step_seconds"),
          .loss = NumberField(any, "loss"),
          .learning_rate = NumberField(any, "learning_rate")};
}

HandOver HandOverIn(const nlohmann::json& weights) {
  return {.due = api::Child(weights, "due") == true,
          .waits = api::Child(weights, "waits") == true,
          .part = api::Child(weights, "part") == true,
          .rounded = api::Child(weights, "rounded") == true,
          .job_step = static_cast<uint32_t>(api::Integer(weights, "job_step")),
          .copy_seconds = NumberField(weights, "copy_seconds").value_or(0)};
}

ScriptBatches::Request RequestIn(const nlohmann::json& next) {
  return {.start = api::Integer(next, "start"),
          .want = api::Integer(next, "want"),
          .waits = api::Child(next, "wait") == true,
          .skips = api::Child(next, "skip") == true};
}

uint64_t PublicationIn(const nlohmann::json& of_carry) {
  return static_cast<uint64_t>(api::Integer(of_carry, "number"));
}

train::ScriptResult ResultIn(const nlohmann::json& finalized) {
  train::ScriptResult result{.loss = NumberField(finalized, "loss"),
                             .accuracy = NumberField(finalized, "accuracy")};
  if (finalized.contains("loss") && !result.loss) result.loss = std::nan("");  // null: not finite
  const nlohmann::json metrics = finalized.value("metrics", nlohmann::json::object());
  for (const auto& [name, value] : metrics.items()) {
    if (value.is_number()) result.metrics[name] = value.get<double>();
  }
  return result;
}

nlohmann::json RangesOf(const gossip::Chunks& chunks, const wire::ChunkGrid& grid) {
  std::vector<std::pair<size_t, size_t>> ranges;
  for (const uint32_t chunk : chunks) {
    const size_t first = grid.OffsetOf(chunk);
    if (ranges.empty() || ranges.back().second != first) ranges.emplace_back(first, first);
    ranges.back().second += grid.ElementsOf(chunk);
  }
  return ranges;
}

}  // namespace grapevine::script
