#include "operator/training_job/pods/lost_nodes.h"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>

#include "api/object_fields.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

bool IsRead(const json& taint) {
  const std::string key = api::Text(taint, "key");
  return key == kOutOfServiceTaint || (api::Text(taint, "effect") == "NoExecute" &&
                                       (key == kNotReadyTaint || key == kUnreachableTaint));
}

const json& Ready(const json& node) {
  return api::Entry(api::Child(node, "status"), "conditions", "type", "Ready");
}

// Null if nothing is wrong with the node.
json Troubles(const controller::Object& node) {
  if (!node) return nullptr;
  const json& taints = api::Child(api::Child(*node, "spec"), "taints");
  if (!std::ranges::any_of(taints, IsRead)) return nullptr;
  return json::array({api::Text(Ready(*node), "status"), taints});
}

struct Judgement {
  WorkerPod::Loss loss = WorkerPod::Loss::kNone;
  std::optional<Duration> lost_in;
};

Judgement JudgeTaints(const json& node, const NodeTimeouts& node_timeouts, api::WallTime now) {
  const json& ready = Ready(node);
  const json& spec = api::Child(node, "spec");
  if (!api::Entry(spec, "taints", "key", kOutOfServiceTaint).is_null()) {
    return {WorkerPod::Loss::kGone, {}};
  }
  Judgement judgement;
  if (api::Text(ready, "status") == "True") return judgement;  // it came back; its taints go soon
  for (const json& taint : api::Child(spec, "taints")) {
    if (!IsRead(taint)) continue;
    const bool unreachable = api::Text(taint, "key") == kUnreachableTaint;
    const auto limit = unreachable ? node_timeouts.unreachable : node_timeouts.not_ready;
    auto since = api::ParseWallTime(api::Text(taint, "timeAdded"));
    if (!since) since = api::ParseWallTime(api::Text(ready, "lastTransitionTime"));
    if (!limit || !since) continue;
    const Duration left = *limit - (now - *since);
    if (left <= 0s) return {WorkerPod::Loss::kUnreachable, {}};
    judgement.lost_in = std::min(judgement.lost_in.value_or(left), left);
  }
  return judgement;
}

}  // namespace

void TrimNode(json& node) {
  if (!node.is_object()) return;
  api::Keep(node, {"metadata", "spec", "status"});
  if (json* metadata = api::Inner(node, "metadata"))
    api::Keep(*metadata, {"name", "uid", "resourceVersion"});
  if (json* spec = api::Inner(node, "spec")) {
    api::Keep(*spec, {"taints"});
    if (json* taints = api::Inner(*spec, "taints"); taints != nullptr && taints->is_array()) {
      std::erase_if(taints->get_ref<json::array_t&>(),
                    [](const json& taint) { return !IsRead(taint); });
    }
  }
  if (json* status = api::Inner(node, "status")) {
    json ready = Ready(node);
    api::Keep(ready, {"type", "status", "lastTransitionTime"});
    *status = {{"conditions", json::array({std::move(ready)})}};
  }
}

bool NodeFaresOtherwise(const controller::ObjectChange& change) {
  return !change.now || Troubles(change.before) != Troubles(change.now);
}

void JudgeNodes(std::vector<WorkerPod>& pods, api::WallTime now, const NodeLookup& find) {
  std::map<std::string, absl::StatusOr<json>> nodes;
  for (WorkerPod& pod : pods) {
    if (pod.node.empty() || !pod.active()) continue;
    auto node = nodes.find(pod.node);
    if (node == nodes.end()) node = nodes.emplace(pod.node, find(pod.node)).first;
    Judgement judgement;
    if (node->second.ok()) {
      judgement = JudgeTaints(*node->second, pod.node_timeouts, now);
    } else if (absl::IsNotFound(node->second.status())) {
      judgement.loss = WorkerPod::Loss::kGone;
    }
    pod.loss = judgement.loss;
    pod.lost_in = judgement.lost_in;
    pod.disrupted = pod.disrupted || pod.loss != WorkerPod::Loss::kNone;
  }
}

}  // namespace grapevine::training_job
