#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "nlohmann/json.hpp"

namespace grapevine::api {

struct TrainingJobSpec;

// Workers with one pod template. The group without a name stands for spec.workers.
struct WorkerGroup {
  std::string name;
  int32_t replicas = 1;
  nlohmann::json pod_template = nlohmann::json::object();
  std::string template_from;  // the PodTemplate that pod_template is merged into; empty: none
  bool may_fail = false;      // not in the resource: its failed pods do not count against the job

  bool operator==(const WorkerGroup&) const = default;
};

struct WorkerGroupStatus {
  std::string name;
  int32_t desired = 0;
  int32_t active = 0;  // pods neither finished nor being deleted

  bool operator==(const WorkerGroupStatus&) const = default;
};

// The templates in PodTemplates, by the names of these: see TemplateIn (pod_template.h).
using BaseTemplates = std::map<std::string, nlohmann::json>;

// All groups of a job: first spec.workers, then spec.workerGroups. The operator takes templates
// only from here. Each is merged into the one of spec.base_templates that its group names, if that
// is there.
std::vector<WorkerGroup> GroupsOf(const TrainingJobSpec& spec);
// The same with only the job's own templates.
std::vector<WorkerGroup> GroupsAsWritten(const TrainingJobSpec& spec);

// The PodTemplates that the groups name.
std::set<std::string> TemplateNamesOf(const TrainingJobSpec& spec);

// The replicas of all groups together.
int32_t AllReplicas(const TrainingJobSpec& spec);

// Where the group at `index` of GroupsOf is in the resource: "spec.workerGroups[0]".
std::string PathOfGroup(size_t index);

}  // namespace grapevine::api
