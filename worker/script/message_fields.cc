#include "worker/script/message_fields.h"

#include <cmath>
#include <utility>
#include <vector>

#include "nlohmann/json.hpp"

namespace grapevine::script {
namespace {

std::optional<double> NumberField(const nlohmann::json& body, const char* name) {
  const auto found = body.find(name);
  if (found == body.end() || !found->is_number()) return std::nullopt;
  return found->get<double>();
}

int64_t CountField(const nlohmann::json& body, const char* name) {
  const auto found = body.find(name);
  return found != body.end() && found->is_number_integer() ? found->get<int64_t>() : 0;
}

bool FlagField(const nlohmann::json& body, const char* name) {
  const auto found = body.find(name);
  return found != body.end() && found->is_boolean() && found->get<bool>();
}

}  // namespace

ScriptReport ReportIn(const nlohmann::json& any) {
  return {.steps = {.count = CountField(any, "steps"),
                    .rate = NumberField(any, "rate_sum").value_or(0),
                    .decay = NumberField(any, "decay_sum").value_or(0),
                    .bound = NumberField(any, "bound_sum").value_or(0),
                    .length = NumberField(any, "step_length")},
          .done = CountField(any, "done"),
          .skipped = CountField(any, "skipped"),
          .resets = CountField(any, "resets"),
          .training_changed = FlagField(any, "training_changed"),
          .step_seconds = NumberField(any, "step_seconds"),
          .loss = NumberField(any, "loss"),
          .learning_rate = NumberField(any, "learning_rate")};
}

HandOver HandOverIn(const nlohmann::json& weights) {
  return {.due = FlagField(weights, "due"),
          .waits = FlagField(weights, "waits"),
          .listens = FlagField(weights, "listens"),
          .part = FlagField(weights, "part"),
          .copy_seconds = NumberField(weights, "copy_seconds").value_or(0)};
}

ScriptBatches::Request RequestIn(const nlohmann::json& next) {
  return {.start = CountField(next, "start"),
          .want = CountField(next, "want"),
          .waits = FlagField(next, "wait"),
          .skips = FlagField(next, "skip")};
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

nlohmann::json RangesOf(const Chunks& chunks, const wire::ChunkGrid& grid) {
  std::vector<std::pair<size_t, size_t>> ranges;
  for (const uint32_t chunk : chunks) {
    const size_t first = grid.OffsetOf(chunk);
    if (ranges.empty() || ranges.back().second != first) ranges.emplace_back(first, first);
    ranges.back().second += grid.ElementsOf(chunk);
  }
  return ranges;
}

std::string TextIn(const nlohmann::json& body, const char* name) {
  const auto found = body.find(name);
  return found != body.end() && found->is_string() ? found->get<std::string>() : "";
}

}  // namespace grapevine::script
