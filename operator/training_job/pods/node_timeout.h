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
struct NodePatience {
  std::optional<std::chrono::seconds> not_ready = std::chrono::seconds(0);
  std::optional<std::chrono::seconds> unreachable = std::chrono::seconds(0);

  bool operator==(const NodePatience&) const = default;
};

// Reads spec.tolerations as Kubernetes does: the shortest matching one counts. Pure.
NodePatience ReadPatience(const nlohmann::json& pod_spec);
// Removes from spec.tolerations what ReadPatience does not read.
void TrimTolerations(nlohmann::json& pod_spec);

// Adds tolerations of kNodePatience for both taints, unless the spec has some. The default of five
// minutes is too long to wait for a node that may come back.
void AddTolerations(nlohmann::json& pod_spec);
inline constexpr std::chrono::seconds kNodePatience{30};

}  // namespace grapevine::training_job
