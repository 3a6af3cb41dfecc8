#pragma once

#include <optional>

#include "absl/status/status.h"
#include "api/training_job.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"

namespace grapevine::training_job {

extern const controller::Resource kDisruptionBudgets;
extern const controller::Resource kServices;

// The objects that a job has in a cluster besides its pods. They have the job's name (but see
// ServiceName), belong to the job, and are deleted with it.
struct Companions {
  // None while no pods are wanted: a budget that cannot be met raises alerts.
  std::optional<nlohmann::json> disruption_budget;
  nlohmann::json service;

  bool operator==(const Companions&) const = default;
};

// How many pods must stay when a node is drained. Training goes on with minReplicas. If that is all
// replicas, one may go nevertheless: otherwise no node could ever be drained.
int32_t PodsThatStay(const api::TrainingJobSpec& spec);

// The budget, and a headless Service that gives pods DNS names: <pod>.<job>.<namespace>.svc.
// `over`: the job has ended. Pure.
Companions MakeCompanions(const api::TrainingJob& job, bool over);

// Creates the Service if it is missing, and creates, updates or deletes the budget.
// FailedPrecondition if someone else's object has the name: that one is left alone, and the other
// companion is still created. At most three API calls each.
absl::Status EnsureCompanions(controller::ApiClient& client, const api::TrainingJob& job,
                              const Companions& wanted);

}  // namespace grapevine::training_job
