#include "api/field_path.h"

#include <algorithm>
#include <array>
#include <string>
#include <system_error>
#include <vector>

#include "api/field_reader.h"
#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

// Their values are never mappings or lists, so the rest of a path is one key, with all its dots.
constexpr std::array<std::string_view, 6> kFlatMappings = {
    "labels", "annotations", "nodeSelector", "matchLabels", "limits", "requests"};

struct PathStep {
  std::string key;
  bool in_brackets = false;
};

bool IsListIndex(std::string_view key) {
  return !key.empty() && key.find_first_not_of("0123456789") == std::string_view::npos;
}

bool IsFlatMapping(std::string_view key) { return std::ranges::count(kFlatMappings, key) > 0; }

std::vector<PathStep> SplitPath(std::string_view path) {
  std::vector<PathStep> steps(1);
  for (size_t i = 0; i < path.size(); ++i) {
    const bool flat = steps.size() > 1 && IsFlatMapping(steps[steps.size() - 2].key);
    if (path.substr(i).starts_with("\\.")) {
      steps.back().key += path[++i];
    } else if (path[i] == '.' && !flat) {
      steps.emplace_back();
    } else if (path[i] == '[' && !flat) {
      steps.push_back({.key = "", .in_brackets = true});
    } else {
      steps.back().key += path[i];
    }
  }
  return steps;
}

absl::StatusOr<json*> EntryOfList(json& list, const std::string& walked, const std::string& key) {
  if (list.is_null()) list = json::array();
  if (!list.is_array()) {
    return absl::InvalidArgumentError(
        fmt::format("{} must be a list, got {}", walked, Found(list)));
  }
  const std::optional<size_t> index = ParseNumber<size_t>(key);
  if (!index || *index > list.size()) {
    return absl::InvalidArgumentError(
        fmt::format("the index in {} must be at most {}, got {}", walked, list.size(), key));
  }
  return &list[*index];
}

}  // namespace

absl::StatusOr<json*> FieldAt(json& spec, std::string_view path) {
  std::vector<PathStep> steps = SplitPath(path);
  json* at = &spec;
  std::string walked = "spec";
  bool flat = false;
  for (PathStep& step : steps) {
    if (step.in_brackets) {
      if (!step.key.ends_with(']') || !IsListIndex(step.key.substr(0, step.key.size() - 1))) {
        return absl::InvalidArgumentError(
            fmt::format("the index in {} must be like [0], got [{}", walked, step.key));
      }
      step.key.pop_back();
    }
    if (step.key.empty()) return absl::InvalidArgumentError("the path has an empty field name");
    if (step.in_brackets || (IsListIndex(step.key) && !flat && !at->is_object())) {
      const absl::StatusOr<json*> entry = EntryOfList(*at, walked, step.key);
      if (!entry.ok()) return entry.status();
      at = *entry;
      walked += fmt::format("[{}]", step.key);
    } else if (at->is_null() || at->is_object()) {
      at = &(*at)[step.key];
      walked += "." + step.key;
    } else {
      return absl::InvalidArgumentError(
          fmt::format("{} must be a mapping, got {}", walked, Found(*at)));
    }
    flat = IsFlatMapping(step.key);
  }
  return at;
}

}  // namespace grapevine::api
