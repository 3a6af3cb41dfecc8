#include "operator/training_job/status/pod_problems.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>

#include "api/object_fields.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/policy/protocol_mismatch.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

constexpr size_t kMostWords = 300;  // bytes of a message; the pod has the rest

std::string Shortened(const std::string& text) {
  constexpr std::string_view kMore = "...";
  if (text.size() <= kMostWords) return text;
  return std::string(Beginning(text, kMostWords - kMore.size())).append(kMore);
}

}  // namespace

PodProblem ReadPodProblem(const json& status) {
  const json& scheduled = api::Entry(status, "conditions", "type", "PodScheduled");
  if (api::Text(scheduled, "status") == "False") {
    return {api::Text(scheduled, "reason"), Shortened(api::Text(scheduled, "message"))};
  }
  for (const char* containers : {"initContainerStatuses", "containerStatuses"}) {
    for (const json& container : api::Child(status, containers)) {
      const json& waiting = api::Child(api::Child(container, "state"), "waiting");
      std::string reason = api::Text(waiting, "reason");
      if (reason.empty() || reason == "ContainerCreating" || reason == "PodInitializing") continue;
      if (reason == "ErrImagePull") reason = "ImagePullBackOff";
      return {std::move(reason), Shortened(api::Text(waiting, "message"))};
    }
  }
  return {};
}

void TrimWaiting(json& state) {
  json* waiting = api::Inner(state, "waiting");
  if (waiting == nullptr) return;
  api::Keep(*waiting, {"reason", "message"});
  TrimMessage(*waiting);
}

PodProblem ReadRefusal(const json& status) {
  return {api::Text(status, "reason"), Shortened(api::Text(status, "message"))};
}

void TrimMessage(json& object) {
  if (const std::string message = api::Text(object, "message"); message.size() > kMostWords) {
    object["message"] = Shortened(message);
  }
}

std::string DescribeLimits(const ClaimLimits& claims) {
  if (!claims.missing.empty()) {
    return fmt::format("claim {} does not exist; pods are created once it does", claims.missing);
  }
  if (!claims.one_pod.empty()) {
    return fmt::format(
        "claim {} is ReadWriteOncePod, so only one pod is created; several pods need a claim that "
        "is ReadWriteMany or ReadWriteOnce",
        claims.one_pod);
  }
  if (claims.one_node.empty()) return "";
  return fmt::format(
      "claim {} is ReadWriteOnce, so all pods run on one node; several nodes need a claim that is "
      "ReadWriteMany",
      claims.one_node);
}

const WorkerPod* LastRefused(const Observed& observed) {
  int32_t lacking = observed.pausing() ? 0 : api::AllReplicas(observed.job.spec);
  std::map<GroupSlot, const WorkerPod*> refused;
  for (const WorkerPod& pod : observed.pods) {  // sorted by incarnation
    if (pod.active() && pod.state == WorkerPod::State::kRunning) --lacking;
    if (pod.refused()) {
      refused[pod.group_slot()] = &pod;
    } else if (const auto before = refused.find(pod.group_slot()); before != refused.end()) {
      // One between the two has started, and is gone since.
      const bool others = pod.incarnation > before->second->incarnation + 1;
      if (pod.state != WorkerPod::State::kPending || others) refused.erase(before);
    }
  }
  const WorkerPod* last = nullptr;
  for (const auto& [slot, pod] : refused) {
    if (last == nullptr || pod->created > last->created) last = pod;
  }
  return lacking > 0 ? last : nullptr;
}

std::string DescribeRefused(const WorkerPod& pod) {
  const auto& [reason, message] = pod.problem;
  return fmt::format("node {} refused pod {}: {}{}{}", pod.node, pod.name, reason,
                     message.empty() ? "" : ": ", message);
}

std::string DescribePodProblems(const Observed& observed) {
  const WorkerPod* first = nullptr;
  int others = 0;
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.active() || pod.problem.reason.empty()) continue;
    if (first == nullptr) {
      first = &pod;
    } else {
      ++others;
    }
  }
  std::string text;
  const auto add = [&](const std::string& more) { text += (text.empty() ? "" : "; ") + more; };
  add(DescribeMismatch(observed));
  if (first != nullptr) {
    add(fmt::format("pod {} is waiting: {}", first->name, first->problem.reason));
    if (others > 0) text += fmt::format(", and {} more", others);
  }
  if (const WorkerPod* refused = LastRefused(observed)) add(DescribeRefused(*refused));
  for (const auto& [group, refusal] : observed.refusals) {
    add(fmt::format("pods are refused: {}", Shortened(refusal.message)));
  }
  for (const auto& [group, trouble] : observed.template_problems) {
    const std::string message = Shortened(trouble.message);
    if (!text.contains(message)) add(message);  // groups may share a PodTemplate
  }
  for (const auto& [group, claims] : observed.claims) {
    // The limit to one node is only mentioned once that node has no room for all pods.
    const bool crowded =
        first != nullptr && first->group == group && first->problem.reason == kUnschedulable;
    if (claims.missing.empty() && claims.one_pod.empty() && !crowded) continue;
    const std::string limits = DescribeLimits(claims);
    if (!text.contains(limits)) add(limits);  // groups may share a claim
  }
  return text;
}

std::string DescribeFailedSlots(const Observed& observed) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (!coordinator.ending.finish_since || coordinator.taken_over_at) return "";
  // A pod may be gone, so its name tells its slot: see PodName.
  const auto slot_of = [](const std::string& pod) { return pod.substr(0, pod.rfind('-')); };
  std::set<std::string> trained;
  for (const std::string& pod : coordinator.pods_that_left) trained.insert(slot_of(pod));
  for (const coordinator::RegistrantView& registrant : coordinator.registrants) {
    if (registrant.rules.member) trained.insert(slot_of(registrant.rules.pod));
  }
  const std::vector<api::WorkerGroup>& groups = observed.job.spec.worker_groups;
  std::set<GroupSlot> failed;
  const WorkerPod* last = nullptr;
  for (const WorkerPod& pod : observed.pods) {  // sorted by incarnation
    const auto group = std::ranges::find(groups, pod.group, &api::WorkerGroup::name);
    if (pod.state != WorkerPod::State::kFailed || pod.disrupted ||
        trained.contains(slot_of(pod.name)) || (group != groups.end() && group->may_fail)) {
      continue;
    }
    failed.insert(pod.group_slot());
    last = &pod;
  }
  if (last == nullptr) return "";
  return fmt::format("{} failed at each start and never trained: {}{}{}",
                     Counted(std::ssize(failed), "worker"), last->name,
                     last->cause.empty() ? "" : ", ", last->cause);
}

}  // namespace grapevine::training_job
