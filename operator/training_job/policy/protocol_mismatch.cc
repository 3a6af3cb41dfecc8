#include "operator/training_job/policy/protocol_mismatch.h"

#include <algorithm>

#include "api/protocol.h"
#include "fmt/format.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/elasticity.h"
#include "operator/training_job/status/job_events.h"

namespace grapevine::training_job {
namespace {

bool HoldsModel(const Observed& observed, const WorkerPod& pod) {
  return observed.coordinator.mismatched.at(pod.name).holds_model;
}

bool AnyHoldsModel(const Observed& observed) {
  return std::ranges::any_of(MismatchedPods(observed),
                             [&](const WorkerPod* pod) { return HoldsModel(observed, *pod); });
}

std::string Remedy(const Observed& observed) {
  const std::string needed =
      fmt::format("{} of release {}", observed.job.spec.scripted ? "the wheel" : "the worker image",
                  GRAPEVINE_VERSION);
  if (!AwaitsRollback(observed)) return "use " + needed;
  return fmt::format(
      "to lose nothing, roll the operator back; to {}, delete these pods (new ones need {})",
      observed.job.spec.checkpoint.path.empty() ? "start from the beginning"
                                                : "continue from the last checkpoint",
      needed);
}

}  // namespace

std::vector<const WorkerPod*> MismatchedPods(const Observed& observed) {
  std::vector<const WorkerPod*> pods;
  for (const WorkerPod& pod : observed.pods) {
    const auto worker = observed.coordinator.mismatched.find(pod.name);
    if (worker == observed.coordinator.mismatched.end() || !pod.active()) continue;
    if (worker->second.pod_uid == pod.uid) pods.push_back(&pod);
  }
  return pods;
}

bool AwaitsRollback(const Observed& observed) {
  return AnyHoldsModel(observed) && ConnectedMembers(observed.coordinator).empty();
}

std::vector<PodToDelete> MismatchedPodsToRenew(const Observed& observed) {
  const std::vector<const WorkerPod*> mismatched = MismatchedPods(observed);
  if (mismatched.empty()) return {};
  const bool connected = std::ranges::any_of(observed.coordinator.registrants,
                                             &coordinator::RegistrantView::connected);
  std::vector<PodToDelete> renewed, kept;
  bool tried = false;  // a pod with a changed template exists
  for (const api::WorkerGroup& group : api::GroupsAsWritten(observed.job.spec)) {
    const std::string hash = TemplateHash(group.pod_template, group.template_from);
    const auto is_new = [&](const WorkerPod& pod) {
      return pod.active() && pod.group == group.name &&
             (pod.template_hash.empty() || pod.template_hash == hash);
    };
    for (const WorkerPod* pod : mismatched) {
      if (pod->group != group.name || is_new(*pod)) continue;
      tried |= std::ranges::any_of(observed.pods, is_new);
      (connected || !HoldsModel(observed, *pod) ? renewed : kept)
          .push_back({pod->name, pod->uid, "its template has changed"});
    }
  }
  if (renewed.empty() && !kept.empty() && !tried) return {kept.front()};
  return renewed;
}

std::string DescribeMismatch(const Observed& observed) {
  std::vector<std::string> names;
  for (const WorkerPod* pod : MismatchedPods(observed)) names.push_back(pod->name);
  if (names.empty()) return "";
  return fmt::format("{} {} protocol {}, but the coordinator speaks {}; {}", Names(names),
                     names.size() == 1 ? "speaks" : "speak",
                     observed.coordinator.mismatched.at(names.front()).protocol, api::kProtocol,
                     Remedy(observed));
}

}  // namespace grapevine::training_job
