#include "api/object_meta.h"

#include <algorithm>
#include <utility>

#include "absl/time/time.h"
#include "api/object_fields.h"

namespace grapevine::api {
namespace {

using nlohmann::json;

// Times in these years fit into 64-bit nanoseconds since 1970, and so does their distance from now.
constexpr int kFirstYear = 1900;
constexpr int kLastYear = 2261;

std::map<std::string, std::string> TextsIn(const json& mapping) {
  std::map<std::string, std::string> texts;
  if (!mapping.is_object()) return texts;
  for (const auto& [name, text] : mapping.items()) {
    if (text.is_string()) texts[name] = text.get<std::string>();
  }
  return texts;
}

}  // namespace

std::string FormatWallTime(WallTime time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromChrono(time), absl::UTCTimeZone());
}

std::string FormatMicroTime(WallTime time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ", absl::FromChrono(time), absl::UTCTimeZone());
}

std::optional<WallTime> ParseWallTime(std::string_view text) {
  constexpr size_t kLongest = 30;  // with nanoseconds
  absl::Time time;
  if (text.size() > kLongest || text.find('Z') + 1 != text.size() ||
      !absl::ParseTime("%Y-%m-%dT%H:%M:%E*SZ", std::string(text), &time, nullptr)) {
    return std::nullopt;
  }
  const absl::civil_year_t year = absl::ToCivilYear(time, absl::UTCTimeZone()).year();
  if (year < kFirstYear || year > kLastYear) return std::nullopt;
  const WallTime second = std::chrono::system_clock::from_time_t(absl::ToTimeT(time));
  // Abseil also accepts spaces, leap seconds and numbers without their leading zero.
  const std::string exact = FormatWallTime(second);
  if (!text.starts_with(exact.substr(0, exact.size() - 1))) return std::nullopt;
  return second;
}

ObjectMeta MetadataOf(const json& object) {
  const json& metadata = Child(object, "metadata");
  const json& name_space = Child(metadata, "namespace");
  return {.name = Text(metadata, "name"),
          .name_space = name_space.is_string() ? name_space.get<std::string>() : "default",
          .uid = Text(metadata, "uid"),
          .resource_version = Text(metadata, "resourceVersion"),
          .generation = Integer(metadata, "generation"),
          .creation_timestamp = Text(metadata, "creationTimestamp"),
          .deletion_timestamp = Text(metadata, "deletionTimestamp"),
          .labels = TextsIn(Child(metadata, "labels")),
          .annotations = TextsIn(Child(metadata, "annotations"))};
}

json ToJson(const ObjectMeta& metadata) {
  json result = {{"name", metadata.name}};
  const auto put = [&](const char* key, const std::string& value) {
    if (!value.empty()) result[key] = value;
  };
  put("namespace", metadata.name_space);
  put("uid", metadata.uid);
  put("resourceVersion", metadata.resource_version);
  if (metadata.generation != 0) result["generation"] = metadata.generation;
  put("creationTimestamp", metadata.creation_timestamp);
  put("deletionTimestamp", metadata.deletion_timestamp);
  if (!metadata.labels.empty()) result["labels"] = metadata.labels;
  if (!metadata.annotations.empty()) result["annotations"] = metadata.annotations;
  return result;
}

const Condition* FindCondition(const std::vector<Condition>& conditions, std::string_view type) {
  const auto found = std::find_if(conditions.begin(), conditions.end(),
                                  [&](const Condition& c) { return c.type == type; });
  return found == conditions.end() ? nullptr : &*found;
}

bool IsTrue(const std::vector<Condition>& conditions, std::string_view type) {
  const Condition* const found = FindCondition(conditions, type);
  return found != nullptr && found->status == "True";
}

bool SetCondition(std::vector<Condition>& conditions, Condition next, WallTime now) {
  const auto found = std::find_if(conditions.begin(), conditions.end(),
                                  [&](const Condition& c) { return c.type == next.type; });
  const bool new_status = found == conditions.end() || found->status != next.status;
  next.last_transition_time = new_status ? FormatWallTime(now) : found->last_transition_time;
  if (found == conditions.end()) {
    conditions.push_back(std::move(next));
    return true;
  }
  if (*found == next) return false;
  *found = std::move(next);
  return true;
}

}  // namespace grapevine::api
