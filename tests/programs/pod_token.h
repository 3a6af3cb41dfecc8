#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/child_process.h"
#include "nlohmann/json.hpp"
#include "operator/controller/api_client.h"

namespace grapevine::programs {

// The token that a kubelet would have got for the pod.
absl::StatusOr<std::string> PodToken(controller::ApiClient& client, const nlohmann::json& pod,
                                     const std::string& audience);

// For ProcessKubeletOptions::mount: a pod's process finds its token in a file in `folder`, instead
// of in a volume. `client` must outlive it.
std::function<absl::Status(const nlohmann::json&, Command&)> TokenMount(
    controller::ApiClient& client, std::string folder);

}  // namespace grapevine::programs
