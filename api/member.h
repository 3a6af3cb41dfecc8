#pragma once

#include <cstdint>

namespace grapevine::api {

// Identifies a worker from one registration to its end. Never used again in the job. 0: no member.
using MemberId = uint64_t;

}  // namespace grapevine::api
