#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "api/object_meta.h"
#include "base/child_process.h"
#include "nlohmann/json.hpp"

namespace grapevine::local {

// Pure functions that make a process of a pod and a pod's status of its process. Only the pod's
// first container counts; images, volumes, ports, probes and limits are ignored.

// `inherited` is an environment (NAME=value) that the container's own overrides. valueFrom works
// only with a fieldRef to metadata.{name,namespace,uid}, a label, an annotation or status.podIP;
// anything else is InvalidArgument, as is a pod without a command.
absl::StatusOr<Command> CommandOf(const nlohmann::json& pod,
                                  const std::vector<std::string>& inherited);

// The pod's status while the process runs, after it has exited, and when it never started.
nlohmann::json RunningStatus(const nlohmann::json& pod, api::WallTime started);
// `last_output`: the end of its output. It becomes the termination message if the process failed
// and the container's terminationMessagePolicy says so.
nlohmann::json ExitedStatus(const nlohmann::json& pod, const ExitStatus& exit,
                            const std::string& last_output, api::WallTime finished);
nlohmann::json NotStartedStatus(const nlohmann::json& pod, const absl::Status& why,
                                api::WallTime now);

// Whether such a status is that of a process that has failed, and was not only interrupted.
bool HasFailed(const nlohmann::json& status);

}  // namespace grapevine::local
