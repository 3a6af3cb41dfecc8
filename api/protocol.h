#pragma once

#include <cstdint>

namespace grapevine::api {

// The protocol that a job's coordinator and all its workers speak: topology.proto with the spec
// that it carries, and the frames of worker/wire. Raise it in a release that changes any of these,
// and in no other: an upgraded operator cannot serve the workers of a running job after that.
inline constexpr uint32_t kProtocol = 6;

}  // namespace grapevine::api
