#pragma once

#include <chrono>
#include <optional>

#include "nlohmann/json.hpp"

namespace grapevine::training_job {

// The taints by which Kubernetes says what is wrong with a node.
inline constexpr char kNotReadyTaint[] = "node.kubernetes.io/not-ready";
inline constexpr char kUnreachableTaint[] = "node.kubernetes.io/unreachable";
inline constexpr char kOutOfServiceTaint[] = "node.kubernetes.io/out-of-service";

// How long a pod's tolerations let it stay on a node that has one of these NoExecute taints;
// nullopt: forever.
struct NodeTimeouts {
  std::optional<std::chrono::seconds> not_ready = std::chrono::seconds(0);
  std::optional<std::chrono::seconds> unreachable = std::chrono::seconds(0);

  bool operator==(const NodeTimeouts&) const = default;
};

// Reads spec.tolerations as Kubernetes does: the shortest matching one counts. Pure.
NodeTimeouts ReadNodeTimeouts(const nlohmann::json& pod_spec);
// Removes from spec.tolerations what ReadNodeTimeouts does not read.
void TrimTolerations(nlohmann::json& pod_spec);

// Adds tolerations of kDefaultNodeTimeout for both taints, unless the spec has some. Kubernetes'
// default of five minutes would delay the replacement of a worker for too long.
void AddTolerations(nlohmann::json& pod_spec);
inline constexpr std::chrono::seconds kDefaultNodeTimeout{30};

}  // namespace grapevine::training_job
