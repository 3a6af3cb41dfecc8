#pragma once

#include <string>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "base/clock.h"
#include "worker/wire/average.h"
#include "worker/wire/chunk_grid.h"
#include "worker/wire/message.h"

namespace grapevine::gossip {

using api::Encoding;
using wire::ExchangeId;
using wire::Header;
using wire::Kind;
using wire::MemberId;
using wire::MixResult;

// One thing that the pure parts (Engine, Donor, Joiner) want done. The driver does them in order.
struct Effect {
  enum class Kind {
    // Send `header` to `peer`; if it has a payload, that is `part` in an Offer, else `sums`.
    kSend,
    // Send the scales of `part`, whose chunks have range.elements each.
    kSendScales,
    // Verify the payload of the frame that has just arrived, and agree with these scales of `part`;
    // answer ChunkMixed or ChunkSpoilt.
    kTakeScales,
    // Snapshot `range`, encode it, keep it until it is mixed or let go, and send it.
    kSendChunk,
    // Verify the payload of the frame that has just arrived and mix it into `range`, with the
    // oldest snapshot kept; answer ChunkMixed or ChunkSpoilt.
    kMix,
    // Begin to average the weights with those of `peer`, bypassing the transport, in
    // header.encoding, and the momentum too if range.of_momentum; answer ChunkMixed, ChunkSpoilt or
    // ExchangeBarred once that has ended.
    kAverage,
    // All chunks of an exchange are mixed, with range.elements weights: count it for staleness.
    kMixedAll,
    // The exchange is over: release the snapshots still kept.
    kLetGo,
    // Close the link to `peer` that bypasses the transport, and end an averaging under way on it.
    kCloseLink,
    // Tell the transport that `peer` is reached at `address`.
    kSetAddress,
    // Close the stream to `peer`, unless it is a neighbour.
    kForget,
    // Send header.chunk of the state to a joiner.
    kSendState,
    // Verify and load the payload of the frame that has just arrived; answer with Joiner::OnLoaded.
    kLoad,
    // The joiner has all of the state.
    kCopied,
    // No donor served all of it.
    kCopyFailed,
  };
  Kind kind;
  MemberId peer = 0;
  Header header;
  std::string address;
  MixResult sums;
  wire::Range range;
  wire::Part part;
  // For kSendChunk and kMix: how many chunks, from this one on, are due very soon. They may be
  // encoded or mixed together. All must be mixed by the time that it is 1, or by kLetGo.
  uint32_t batch = 1;
};

struct Effects {
  void Add(Effect::Kind kind, MemberId peer, const Header& header = {}, std::string address = {}) {
    list.push_back({.kind = kind, .peer = peer, .header = header, .address = std::move(address)});
  }

  absl::InlinedVector<Effect, 4> list;
  // When to step again if nothing happens before; `now` itself when there is more to send.
  Time wake_at = Time::max();
};

}  // namespace grapevine::gossip
