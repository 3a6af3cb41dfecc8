#pragma once

#include <map>

#include "base/clock.h"
#include "worker/gossip/view.h"
#include "worker/transport/transport.h"

namespace grapevine::gossip {

// Logs why streams to peers ended, at most one line in 10 s for each peer: one that keeps retrying
// would fill the log. Lives on the gossip thread.
class PeerLog {
 public:
  // `event`: kPeerLost or kRejected.
  void Add(Time now, const transport::Event& event);

 private:
  std::map<MemberId, Time> logged_;  // 0: unknown peers
};

}  // namespace grapevine::gossip
