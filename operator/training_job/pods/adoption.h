#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "operator/controller/api_client.h"
#include "operator/controller/object_store.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// Pods that have a job's label but no controller: the job's own, which lost their owner reference
// in a backup and restore, or someone else's.

// Why `pod` does not belong to the job; empty if it does. Pure.
std::string WhyNotOurs(const nlohmann::json& pod, const api::TrainingJob& job);

// Makes the job the controller of its own pods among the orphans in `pods`. Returns them as they
// are afterwards, so that none is missing until the cache shows the change. Reads each pod from the
// API server first, because the cache may be out of date.
Orphans AdoptOrphans(controller::ApiClient& client, const controller::ObjectStore& pods,
                     const api::TrainingJob& job);

}  // namespace grapevine::training_job
