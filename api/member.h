#pragma once

#include <cstdint>

namespace grapevine::api {

// Identifies a worker from one registration to its end. Never used again in the job. 0: no member.
using MemberId = uint64_t;

// The graph is bipartite: each edge joins an active member, which starts exchanges, and a passive
// one.
enum class Side : uint8_t { kActive, kPassive };

}  // namespace grapevine::api
