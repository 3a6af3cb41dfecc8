#include "operator/training_job/pods/pod_group.h"

#include <algorithm>
#include <cstdint>
#include <set>

#include "api/labels.h"
#include "api/object_fields.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/pods/make_pod.h"

namespace grapevine::training_job {
namespace {

using nlohmann::json;

bool IsPlacedByOthers(const json& pod_template) {
  const json& labels = api::Child(api::Child(pod_template, "metadata"), "labels");
  const json& spec = api::Child(pod_template, "spec");
  const std::string scheduler = api::Text(spec, "schedulerName");
  return labels.contains(api::kQueueNameLabel) || spec.contains("schedulingGroup") ||
         (!scheduler.empty() && scheduler != "default-scheduler");
}

}  // namespace

const controller::Resource kPodGroups = {"scheduling.k8s.io", "v1beta1", "podgroups"};

std::optional<PodGroup> PodGroupOf(const Observed& observed) {
  const api::TrainingJob& job = observed.job;
  if (job.spec.workers.min_replicas == 1 || job.metadata.labels.contains(api::kQueueNameLabel)) {
    return std::nullopt;
  }
  std::set<std::string> classes;
  for (const api::WorkerGroup& workers : api::GroupsOf(job.spec)) {
    if (workers.replicas == 0) continue;
    if (IsPlacedByOthers(workers.pod_template)) return std::nullopt;
    classes.insert(api::Text(api::Child(workers.pod_template, "spec"), "priorityClassName"));
  }
  if (classes.size() != 1) return std::nullopt;
  const auto hash = static_cast<uint32_t>(Fnv1a(job.metadata.uid + *classes.begin()));
  PodGroup group{fmt::format("{}-{:08x}", job.metadata.name, hash), *classes.begin()};
  const bool outsider = std::ranges::any_of(observed.pods, [&](const WorkerPod& pod) {
    return pod.active() && pod.pod_group != group.name;
  });
  if (outsider) return std::nullopt;
  return group;
}

bool IsOperatorsGroup(const api::TrainingJob& job, std::string_view name) {
  constexpr size_t kHashDigits = 8;
  const std::string prefix = job.metadata.name + "-";
  return name.starts_with(prefix) && name.size() == prefix.size() + kHashDigits &&
         name.find_first_not_of("0123456789abcdef", prefix.size()) == std::string_view::npos;
}

absl::Status EnsurePodGroup(controller::ApiClient& client, const api::TrainingJob& job,
                            const PodGroup& group) {
  const json policy = {{"gang", {{"minCount", job.spec.workers.min_replicas}}}};
  json object = {{"apiVersion", "scheduling.k8s.io/v1beta1"},
                 {"kind", "PodGroup"},
                 {"metadata",
                  {{"name", group.name},
                   {"namespace", job.metadata.name_space},
                   {"labels", {{api::kJobNameLabel, job.metadata.name}}},
                   {"ownerReferences", json::array({OwnerReference(job)})}}},
                 {"spec", {{"schedulingPolicy", policy}}}};
  if (!group.priority_class.empty()) object["spec"]["priorityClassName"] = group.priority_class;
  absl::Status created = client.Create(kPodGroups, object).status();
  if (!absl::IsAlreadyExists(created)) return created;
  const json patch = {{"spec", {{"schedulingPolicy", policy}}}};
  return client.Patch(kPodGroups, job.metadata.name_space, group.name, patch).status();
}

}  // namespace grapevine::training_job
