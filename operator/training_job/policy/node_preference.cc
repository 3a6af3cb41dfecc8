#include "operator/training_job/policy/node_preference.h"

#include <algorithm>

#include "operator/training_job/policy/replacement.h"
#include "operator/training_job/status/pod_problems.h"

namespace grapevine::training_job {
namespace {

bool WaitsWithPreference(const WorkerPod& pod) {
  return pod.active() && pod.avoids_nodes && !pod.assigned && pod.problem.reason == kUnschedulable;
}

}  // namespace

void NoteUnschedulable(const std::vector<WorkerPod>& pods, Time now,
                       std::map<GroupSlot, Time>& since) {
  for (const WorkerPod& pod : pods) {
    if (WaitsWithPreference(pod)) since.try_emplace(pod.group_slot(), now);
    if (pod.active() && pod.assigned) since.erase(pod.group_slot());
  }
}

std::set<std::string> NodesToAvoid(const Observed& observed, const GroupSlot& slot) {
  std::set<std::string> nodes;
  if (observed.unschedulable_since.contains(slot)) return nodes;
  for (const api::UnhealthyWorker& worker : Replacements(observed)) {
    if (!worker.node.empty()) nodes.insert(worker.node);
  }
  return nodes;
}

std::optional<Duration> DropNodePreferences(const Observed& observed,
                                            std::vector<PodToDelete>& remove) {
  std::optional<Duration> next;
  for (const WorkerPod& pod : observed.pods) {
    const auto since = observed.unschedulable_since.find(pod.group_slot());
    if (!WaitsWithPreference(pod) || since == observed.unschedulable_since.end()) continue;
    const Duration limit = pod.queued ? kPreferenceLimitInQueue : kPreferenceLimit;
    if (const Duration left = since->second + limit - observed.now; left > 0s) {
      next = std::min(next.value_or(left), left);
    } else {
      remove.push_back({pod.name, pod.uid,
                        "it is unschedulable, and is created again without avoiding any node"});
    }
  }
  return next;
}

}  // namespace grapevine::training_job
