#pragma once

#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "operator/controller/object_store.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// Removes from a node what is not read here. Readiness and taints stay.
void TrimNode(nlohmann::json& node);

// True if the change may affect pods on the node. Most changes of a node are only heartbeats.
bool NodeFaresOtherwise(const controller::ObjectChange& change);

// NotFound: there is no such node. Any other error: unknown.
using NodeLookup = std::function<absl::StatusOr<nlohmann::json>(const std::string& name)>;

// Checks the nodes of all active pods, and sets for each pod whether it is lost with its node, or
// when it will be. A node is lost for a pod if it
//   - is gone, or has the out-of-service taint: its machine is off;
//   - is not Ready, and has had the not-ready or unreachable taint for longer than the pod
//     tolerates. A cluster that cannot reach most of its nodes sets no such taints, so none is
//     lost.
// A lost pod counts as disrupted. Pure, except for `find`, which is called once per node.
void JudgeNodes(std::vector<WorkerPod>& pods, api::WallTime now, const NodeLookup& find);

}  // namespace grapevine::training_job
