#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "base/clock.h"
#include "worker/wire/message.h"

namespace grapevine::transport {

using wire::MemberId;

// Who this end is. A peer is refused if its job or layout differs, or if it expects another member
// here.
struct Identity {
  std::string job_uid;
  MemberId member = 0;
  uint64_t layout_hash = 0;

  bool operator==(const Identity&) const = default;
};

// Bytes that are not copied, and do not change while `owner` lives. Received payloads come in
// pieces cut at arbitrary offsets, so an element may straddle two of them.
struct Payload {
  std::vector<std::span<const std::byte>> pieces;
  std::shared_ptr<const void> owner;

  size_t size() const {
    size_t bytes = 0;
    for (const auto& piece : pieces) bytes += piece.size();
    return bytes;
  }
};

struct Frame {
  wire::Header header;
  Payload payload;
};

struct Event {
  enum class Kind {
    kFrame,     // the frame is well-formed; its checksum has not been verified
    kPeerLost,  // stream broken, refused or never opened; frames not yet sent are gone
    kRejected,  // bytes of `peer` (0: unknown) were malformed, oversized or of a foreign job; its
                // stream is closed
  };
  Kind kind;
  MemberId peer = 0;
  Frame frame;
  std::string reason;
};

// Payload and header bytes on the wire since the start.
struct Traffic {
  int64_t bytes_sent = 0;
  int64_t bytes_received = 0;
};

// Carries frames between the members of a job. From each peer they arrive complete and in order
// while the link lasts; when it breaks, those not yet delivered are lost. Each end opens at most
// one stream to the other, and a Send to a peer that has opened one to us uses that. There are two
// implementations: grpc, and in tests one whose members are threads.
//
// Lives on the gossip thread, except where a method says otherwise. Only Poll reports events and
// goes on sending queued frames.
class Transport {
 public:
  virtual ~Transport() = default;

  // host:port (or a name of the in-process switch) where peers reach this end. Thread-safe.
  virtual const std::string& address() const = 0;

  // Closes every stream, without kPeerLost, and speaks as `identity` from then on. Before the first
  // call no stream is accepted.
  virtual void SetIdentity(const Identity& identity) = 0;

  // Sets where `peer` is dialled when a Send finds no stream to it. Changing the address closes the
  // streams of the peer; setting the first one keeps a stream that the peer has opened.
  virtual void SetAddress(MemberId peer, const std::string& address) = 0;

  // Closes the stream to `peer` and forgets its address; no kPeerLost comes.
  virtual void Forget(MemberId peer) = 0;

  // Queues the frame; never blocks. Failure is reported as kPeerLost. The payload's owner is
  // released once its bytes are sent, which may be much later.
  virtual void Send(MemberId peer, Frame frame) = 0;

  // Appends to `events` what has happened. Returns once something has, at `deadline`, or after
  // Wake.
  virtual void Poll(Time deadline, std::vector<Event>& events) = 0;

  // Makes the Poll under way, or else the next one, return at once. Thread-safe.
  virtual void Wake() = 0;

  // Sets whether frames may go over a connection beside the peer's stream; allowed at first. A
  // change closes all streams.
  virtual void AllowConnections(bool /*allowed*/) {}

  // The round trip on the connection that carries the frames to `peer`. nullopt if they have none
  // of their own: few large frames are then faster than many small ones.
  virtual std::optional<Duration> RoundTrip(MemberId /*peer*/) const { return std::nullopt; }

  // The peers with which a slow frame has made progress since the last call, in either direction.
  // Poll returns for that a few times a second. Deadlines restart then, as they do for a frame.
  virtual std::set<MemberId> TakeProgress() { return {}; }
  // Passes progress on to a peer that waits for the same transfer, if a stream to it is open.
  virtual void SendProgress(MemberId /*peer*/) {}

  // Thread-safe.
  virtual Traffic traffic() const = 0;
};

}  // namespace grapevine::transport
