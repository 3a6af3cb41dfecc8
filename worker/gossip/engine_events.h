#pragma once

#include <cstddef>
#include <cstdint>
#include <variant>

#include "worker/gossip/effects.h"
#include "worker/gossip/exchange.h"
#include "worker/gossip/hand_over.h"
#include "worker/gossip/view.h"
#include "worker/wire/exchange_policy.h"

namespace grapevine::gossip {

// What can happen to an engine.
struct IdentityChanged {
  MemberId member = 0;
};
struct ViewChanged {
  View view;
};
struct PolicyChanged {
  wire::ExchangePolicy policy;
};
struct StepsMade {
  uint64_t steps = 0;
};
struct EditBegun {  // a script's edit is about to enter the store: see EditOrder
  uint32_t job_step = 0;
};
struct Starved {  // while on, exchanges run back to back
  bool on = false;
};
struct Resting {  // while on, neighbours do not wait for steps of this member
  bool on = false;
};
struct ExchangesHeld {  // while on, begins and accepts no exchange
  bool on = false;
};
struct LeaveAnnounced {};  // LeaveBegun follows after the current step
struct LeaveBegun {};  // the model is exchanged once more, so that others learn of the last steps
struct FinishBegun {};
struct IdleBegun {};  // after finish: no new exchange under this identity
struct StopBegun {};  // no new exchange from now on
struct FrameArrived {
  MemberId peer = 0;
  Header header;
  MixResult sums;   // if the frame is a Done that carries them
  wire::Part part;  // if it is an Offer that carries one
};
struct AverageMoved {   // after kAverage: it progresses, so the other end is alive
  size_t elements = 0;  // so far
};
struct ChunkMixed {  // one chunk, all of them after kAverage, or the scales
  MixResult sums;
};
struct ChunkSpoilt {};     // wrong checksum: nothing was mixed; or values that are not finite
struct ExchangeBarred {};  // the driver cannot continue: no memory, a broken link, or it stops
struct PeerReached {       // how to exchange with it, until it is lost
  MemberId peer = 0;
  Exchange::Way way = Exchange::Way::kByChunks;
  bool connects = false;  // the first exchange also connects both ends, which may take seconds
};
struct PeerProgressed {  // see Transport::TakeProgress
  MemberId peer = 0;
};
struct PeerLost {
  MemberId peer = 0;
};
struct PeerRejected {
  MemberId peer = 0;
};
struct Tick {};  // only time has passed

using GossipEvent =
    std::variant<IdentityChanged, ViewChanged, PolicyChanged, StepsMade, HandedOver, EditBegun,
                 Starved, Resting, ExchangesHeld, LeaveAnnounced, LeaveBegun, FinishBegun,
                 IdleBegun, StopBegun, FrameArrived, AverageMoved, ChunkMixed, ChunkSpoilt,
                 ExchangeBarred, PeerReached, PeerProgressed, PeerLost, PeerRejected, Tick>;

}  // namespace grapevine::gossip
