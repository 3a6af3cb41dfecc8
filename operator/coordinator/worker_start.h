#pragma once

#include "absl/status/statusor.h"
#include "operator/coordinator/health_log.h"
#include "operator/coordinator/registrant.h"

namespace grapevine::coordinator {

// How a waiting worker gets the job's model. A result of true tells the reconciler to look.

// The value of Start.from for a role.
topology::v1::Start::From FromOf(membership::Role role);

// Tells a waiting worker its role, and whom it may copy from. `start` has the fields that are the
// same for all workers.
void SendStart(const membership::Assignment& assignment, topology::v1::Start start,
               const HealthLog& health, Registrants& registrants);
bool NoteTransfer(Registrant& registrant, const topology::v1::Report& report);
// An error if the worker has not been sent Start.
absl::StatusOr<bool> NoteReady(Registrant& registrant, const topology::v1::Ready& ready, Time now);

}  // namespace grapevine::coordinator
