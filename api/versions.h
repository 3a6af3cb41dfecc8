#pragma once

#include <cstdint>

#include "absl/status/statusor.h"

namespace grapevine::api {

// The versions of a protocol that one end speaks.
struct Versions {
  uint32_t lowest = 1;
  uint32_t highest = 1;
};

// Those of the protocol between coordinator and worker in topology.proto.
inline constexpr Versions kTopologyVersions{1, 1};

// The version that two ends use: the highest that both speak. FailedPrecondition, naming both
// ranges, if there is none.
absl::StatusOr<uint32_t> CommonVersion(const Versions& theirs, const Versions& ours);

}  // namespace grapevine::api
