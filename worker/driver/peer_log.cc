#include "worker/driver/peer_log.h"

#include "base/log.h"

namespace grapevine::gossip {
namespace {

constexpr Duration kSilence = 10s;

}  // namespace

void PeerLog::Add(Time now, const transport::Event& event) {
  std::erase_if(logged_, [now](const auto& each) { return each.second + kSilence <= now; });
  if (!logged_.emplace(event.peer, now).second) return;
  if (event.kind != transport::Event::Kind::kRejected) {
    LogWarn("member {} is unreachable: {}", event.peer, event.reason);
  } else if (event.peer == 0) {
    LogWarn("rejected an unknown peer: {}", event.reason);
  } else {
    LogWarn("rejected member {}: {}", event.peer, event.reason);
  }
}

}  // namespace grapevine::gossip
