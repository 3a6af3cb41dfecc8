#pragma once

#include <string>

#include "absl/status/status.h"
#include "operator/coordinator/job_config.h"
#include "operator/coordinator/registrant.h"

namespace grapevine::coordinator {

HubMessage RefusedMessage(std::string reason);
HubMessage StopMessage(const std::string& reason);

// An error if the worker claims an id, epoch or lease that cannot have been issued.
absl::Status CheckClaims(const topology::v1::Register& registration);

// Whether `registration` comes from `member`, back on a new stream. `job_uid`: that of this job.
bool MayResume(const Registrant& member, const topology::v1::Register& registration,
               const std::string& job_uid);

// Notes whether the worker can access checkpoints, and tells it its id and the spec.
void SendAssign(Registrant& registrant, const topology::v1::Register& registration,
                const JobConfig& config, const std::string& unfrozen);
void SendSpec(Registrant& registrant, const JobConfig& config);

}  // namespace grapevine::coordinator
