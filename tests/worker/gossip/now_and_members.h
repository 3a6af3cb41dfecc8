#pragma once

#include "base/clock.h"
#include "worker/gossip/view.h"

namespace grapevine::gossip {

// When a test begins, the member that it looks at, and a neighbour of that one.
inline constexpr Time kNow = Time{} + 100s;
inline constexpr MemberId kSelf = 1;
inline constexpr MemberId kPeer = 2;

}  // namespace grapevine::gossip
