#include "operator/training_job/pods/node_timeout.h"

#include <algorithm>
#include <string>

#include "api/object_fields.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

// Practically forever, but small enough for arithmetic with times.
constexpr std::chrono::seconds kMaxTimeout = std::chrono::hours(24 * 365 * 10);

// Neither taint has a value.
bool Matches(const json& toleration, const char* taint) {
  if (!toleration.is_object()) return false;
  const std::string key = api::Text(toleration, "key");
  const std::string effect = api::Text(toleration, "effect");
  const bool exists = api::Text(toleration, "operator") == "Exists";
  if (!effect.empty() && effect != "NoExecute") return false;
  if (key.empty()) return exists;
  return key == taint && (exists || api::Text(toleration, "value").empty());
}

std::optional<std::chrono::seconds> TolerationOf(const json& pod_spec, const char* taint) {
  std::optional<std::chrono::seconds> shortest;
  bool tolerated = false;
  for (const json& toleration : api::Child(pod_spec, "tolerations")) {
    if (!Matches(toleration, taint)) continue;
    tolerated = true;
    const json& limit = api::Child(toleration, "tolerationSeconds");
    if (!limit.is_number_integer()) continue;
    const std::chrono::seconds seconds = std::clamp(std::chrono::seconds(limit.get<int64_t>()),
                                                    std::chrono::seconds(0), kMaxTimeout);
    shortest = std::min(shortest.value_or(seconds), seconds);
  }
  return tolerated ? shortest : std::chrono::seconds(0);
}

bool Tolerates(const json& pod_spec, const char* taint) {
  return std::ranges::any_of(api::Child(pod_spec, "tolerations"),
                             [&](const json& toleration) { return Matches(toleration, taint); });
}

}  // namespace

NodeTimeouts ReadNodeTimeouts(const json& pod_spec) {
  return {.not_ready = TolerationOf(pod_spec, kNotReadyTaint),
          .unreachable = TolerationOf(pod_spec, kUnreachableTaint)};
}

void TrimTolerations(json& pod_spec) {
  json* tolerations = api::Inner(pod_spec, "tolerations");
  if (tolerations == nullptr || !tolerations->is_array()) return;
  std::erase_if(tolerations->get_ref<json::array_t&>(), [](const json& toleration) {
    return !Matches(toleration, kNotReadyTaint) && !Matches(toleration, kUnreachableTaint);
  });
}

void AddTolerations(json& pod_spec) {
  for (const char* taint : {kNotReadyTaint, kUnreachableTaint}) {
    if (Tolerates(pod_spec, taint)) continue;
    json& tolerations = pod_spec["tolerations"];
    if (!tolerations.is_array()) tolerations = json::array();
    tolerations.push_back({{"key", taint},
                           {"operator", "Exists"},
                           {"effect", "NoExecute"},
                           {"tolerationSeconds", kDefaultNodeTimeout.count()}});
  }
}

}  // namespace grapevine::training_job
