#pragma once

#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "api/training_job.h"
#include "cli/nodes/machine.pb.h"
#include "nlohmann/json.hpp"

// Checks of the messages of machine.proto, for the side that receives them.
namespace grapevine::nodes {

// For the head: the new status of `pod`, given the one that its node reports. Only the phase and
// how the process ended are taken from the node. nullopt if the report is invalid.
std::optional<nlohmann::json> ReadPodStatus(const std::string& reported, const nlohmann::json& pod,
                                            api::WallTime now);

// For a node: the job of `description`, if all its fields are valid. Otherwise InvalidArgument.
absl::StatusOr<api::TrainingJob> ReadDescribedJob(const machine::v1::Description& description);

// For a node: InvalidArgument if a field is invalid.
absl::Status CheckWelcome(const machine::v1::Welcome& welcome);

// For a node: the pod that it must start. nullopt if that is invalid.
std::optional<nlohmann::json> ReadOrderedPod(const machine::v1::Orders::Pod& order);

}  // namespace grapevine::nodes
