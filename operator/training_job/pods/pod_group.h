#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "operator/controller/api_client.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// Kubernetes' own PodGroup (1.37, with the feature gate GenericWorkload). The scheduler places none
// of the pods that name it until it has room for minReplicas of them, and more pods one by one.

extern const controller::Resource kPodGroups;

struct PodGroup {
  std::string name;            // differs for each job's uid and priority class
  std::string priority_class;  // of all its pods; cannot change
};

// The group for the job's new pods. Pure. nullopt if
//   - minReplicas is 1;
//   - a template has a scheduler or a group of its own, or the templates differ in their priority;
//   - a queue admits the pods one by one, so that they would hold its quota without a node;
//   - the job has an active pod outside the group, which the scheduler would not count.
std::optional<PodGroup> PodGroupOf(const Observed& observed);

// Whether a PodGroup has a name that PodGroupOf gives, and not one from a template or a webhook.
bool IsOperatorsGroup(const api::TrainingJob& job, std::string_view name);

// Creates the group, or sets its minimum. NotFound if the API server has no PodGroups. At most two
// API calls.
absl::Status EnsurePodGroup(controller::ApiClient& client, const api::TrainingJob& job,
                            const PodGroup& group);

}  // namespace grapevine::training_job
