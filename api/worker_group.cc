#include "api/worker_group.h"

#include "api/pod_template.h"
#include "api/training_job.h"
#include "fmt/format.h"

namespace grapevine::api {

std::vector<WorkerGroup> GroupsOf(const TrainingJobSpec& spec) {
  std::vector<WorkerGroup> groups = GroupsAsWritten(spec);
  for (WorkerGroup& group : groups) {
    const auto base = spec.base_templates.find(group.template_from);
    if (base == spec.base_templates.end()) continue;
    group.pod_template = MergeTemplates(base->second, group.pod_template);
  }
  return groups;
}

std::vector<WorkerGroup> GroupsAsWritten(const TrainingJobSpec& spec) {
  std::vector<WorkerGroup> groups;
  groups.push_back({.replicas = spec.workers.replicas,
                    .pod_template = spec.workers.pod_template,
                    .template_from = spec.workers.template_from});
  groups.insert(groups.end(), spec.worker_groups.begin(), spec.worker_groups.end());
  return groups;
}

std::set<std::string> TemplateNamesOf(const TrainingJobSpec& spec) {
  std::set<std::string> names = {spec.workers.template_from};
  for (const WorkerGroup& group : spec.worker_groups) names.insert(group.template_from);
  names.erase("");
  return names;
}

int32_t AllReplicas(const TrainingJobSpec& spec) {
  int32_t replicas = spec.workers.replicas;
  for (const WorkerGroup& group : spec.worker_groups) replicas += group.replicas;
  return replicas;
}

std::string PathOfGroup(size_t index) {
  return index == 0 ? "spec.workers" : fmt::format("spec.workerGroups[{}]", index - 1);
}

}  // namespace grapevine::api
