#pragma once

#include <string>
#include <vector>

#include "operator/training_job/decide.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// What becomes of pods whose workers speak another protocol, as after an upgrade of the operator.
// They stay, since they may hold the only copy of the model, until the operator is rolled back or
// the user gives them up. Pure functions.

inline constexpr char kProtocolMismatch[] = "ProtocolMismatch";

// The active pods whose workers speak another protocol.
std::vector<const WorkerPod*> MismatchedPods(const Observed& observed);

// Whether such a pod holds the model, and no member is connected. The job's membership then stays
// as recorded, and it neither ends, suspends nor stops. No other worker starts: that one would
// train from an older state, and its checkpoints would replace newer ones.
bool AwaitsRollback(const Observed& observed);

// Those whose template has changed. Of those that hold the model, only one goes until a worker has
// connected: the new template may have the same release.
std::vector<PodToDelete> MismatchedPodsToRenew(const Observed& observed);

// The pods, the cause and the remedy, for the user; empty if there are no such pods.
std::string DescribeMismatch(const Observed& observed);

}  // namespace grapevine::training_job
