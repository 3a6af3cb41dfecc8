#pragma once

#include <optional>

#include "absl/status/status.h"
#include "api/training_job.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"

namespace grapevine::training_job {

extern const controller::Resource kDisruptionBudgets;
extern const controller::Resource kServices;

// The PodDisruptionBudget and the headless Service of a job. They have the job's name (but see
// ServiceName), are owned by the job, and are deleted with it.
struct AuxiliaryResources {
  // None while no pods are wanted: a budget that cannot be met raises alerts.
  std::optional<nlohmann::json> disruption_budget;
  nlohmann::json service;

  bool operator==(const AuxiliaryResources&) const = default;
};

// How many pods must stay when a node is drained. Training goes on with minReplicas. If that is all
// replicas, one may go nevertheless: otherwise no node could ever be drained.
int32_t PodsThatStay(const api::TrainingJobSpec& spec);

// The budget, and a headless Service that gives pods DNS names: <pod>.<job>.<namespace>.svc.
// `over`: the job has ended. Pure.
AuxiliaryResources MakeAuxiliaryResources(const api::TrainingJob& job, bool over);

// Creates the Service if it is missing, and creates, updates or deletes the budget.
// FailedPrecondition if an object of another owner has the name: that object is not changed, and
// the other resource is still created. At most three API calls each.
absl::Status EnsureAuxiliaryResources(controller::ApiClient& client, const api::TrainingJob& job,
                                      const AuxiliaryResources& wanted);

}  // namespace grapevine::training_job
