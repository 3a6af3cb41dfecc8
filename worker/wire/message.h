#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "absl/status/statusor.h"
#include "api/member.h"
#include "worker/wire/encoding.h"

namespace grapevine::wire {

using api::MemberId;

// What members send each other; `->` leads to the answer.
//
// - An exchange by chunks: Offer, perhaps with the first Chunk -> Accept | Busy | Refuse; then both
//   sides send Chunk ... Done, or Abort. Later the passive side may repeat its Accept to ask for
//   another Offer; older members ignore that. With Delta4 and Delta3 both sides send their Scales
//   before the first Chunk.
// - State for a joiner: StateOpen -> StateAccept | StateRefuse (no free slot); then StateRequest ->
//   StateChunk, of which the joiner keeps a few in flight; at the end StateClose. The payload of a
//   StateRequest may be the digest of the joiner's own weights in that chunk (FNV-1a, a
//   little-endian u64). If the donor's are equal, its StateChunk has their checksum and no payload.
//   The checksum of a StateAccept may be the digest of the donor's gossip::InitialOffer. A joiner
//   accepts it by a new StateOpen with this checksum and no payload, and then gets no weights.
//
// To bypass the transport, the passive side sends its Location. The active side reaches the weights
// there, or else sends an Invitation to a link between the two.
//
// - An exchange in place: OfferInPlace -> Accept | Busy | Refuse; then the active side averages
//   both models and sends Done, with the sums that it measured, -> Done; or Abort.
// - An exchange over a link: OfferTogether -> Accept | Busy | Refuse; then both sides average and
//   send Done, or Abort.
//
// To average all members at once, each sends its Sum up a tree, and the Mean comes down. Call and
// LeaveOut go both ways (worker/gossip/tree_average.h).
//
// Where members wait for their neighbours, Ready says who may offer an exchange to whom
// (worker/gossip/round.h). Elsewhere it says that a member is no longer busy
// (worker/gossip/pairing.h); members of 0.4 ignore that.
//
// Used only inside a transport: the end that was dialled sends a StreamInvitation. Each end sends
// StreamBegins once it has that stream open, and sends everything after it over the stream.
// A Fragment has some of the payload of the next frame (worker/transport/fragments.h). Progress
// says that a frame is arriving slowly (Transport::TakeProgress).
enum class Kind : uint8_t {
  kOffer = 1,
  kAccept,
  kBusy,
  kRefuse,
  kChunk,
  kDone,
  kAbort,
  kStateOpen,
  kStateAccept,
  kStateRefuse,
  kStateRequest,
  kStateChunk,
  kStateClose,
  kOfferInPlace,
  kOfferTogether,
  kLocation,
  kInvitation,
  kStreamInvitation,
  kStreamBegins,
  kSum,
  kMean,
  kCall,
  kLeaveOut,
  kReady,
  kScales,
  kFragment,
  kProgress,
};

// Whether such frames are used only inside a transport.
inline bool IsForTransport(Kind kind) {
  return kind == Kind::kStreamInvitation || kind == Kind::kStreamBegins ||
         kind == Kind::kFragment || kind == Kind::kProgress;
}

// From this version of the protocol on, members know short chunks (kInParts), Fragment,
// Progress, and the digests in a StateRequest and a StateAccept.
inline constexpr uint32_t kSlowLinksVersion = 4;

// Identifies an exchange within a job: the active member and the number of its offer.
struct ExchangeId {
  MemberId active = 0;
  uint64_t counter = 0;

  bool operator==(const ExchangeId&) const = default;
};

// Precedes every payload on the wire. Offer and Accept name in `chunk` how many elements a chunk of
// the exchange has; 0, from older members: as many as one of the store. kState* frames carry the
// joiner's id and its own counter in `exchange`; chunks [0, n) of a state are the store's weights,
// [n, 2n) its momentum. If a script trains, `chunk` of StateAccept is the number of chunks of the
// script's state, which follow in place of momentum. Sum, Mean and LeaveOut carry the lower
// member's id and its own counter, Call and Ready those of their sender.
struct Header {
  Kind kind = Kind::kAbort;
  Encoding encoding = Encoding::kFloat32;
  uint16_t members = 0;  // whose weights are in a Sum or a Mean; else 0
  uint32_t chunk = 0;
  ExchangeId exchange;
  uint32_t payload_bytes = 0;
  uint32_t crc32c = 0;  // of the payload of a chunk or of Scales; else 0, or see Kind

  bool operator==(const Header&) const = default;
};

// A bit of Header::chunk. In a Ready: the sender can average the momentum too. In an Offer or
// OfferTogether to such a member: this exchange does, in as many chunks again after the weights.
// Members of 0.2 neither set nor read it.
inline constexpr uint32_t kWithMomentum = 1u << 31;

// A bit of Header::chunk in an Offer, which an Accept repeats: the exchange may cover only a part
// of the model, and its sender knows Delta4 and Delta3. Members of 0.2 answer without it. An Offer
// to a member that has repeated it before may have a Part as its payload, and only then a Delta as
// its encoding. From kSlowLinksVersion on, its chunks may be short (gossip::Exchange::IsPartSize),
// and the Accept of an Offer without a Part may name shorter ones than the Offer.
inline constexpr uint32_t kInParts = 1u << 30;

// A bit of Header::chunk in a Chunk of the active side of such an exchange: it ends with this one.
// Nobody mixes the later chunks that the passive side has sent already.
inline constexpr uint32_t kLastChunk = 1u << 31;

// Header::chunk of an Accept that asks for another Offer, or of a Ready where nobody waits: its
// sender leaves the job soon. Members of 0.4 neither set nor read it.
inline constexpr uint32_t kLeaves = 1;

// Header::chunk of a StateOpen without a payload: the joiner has frozen tensors. A donor that can
// leave them out answers with a StateRefuse that repeats this value. The joiner then sends
// StateOpen again, with the tensors' digests as its payload, each a little-endian u64. Donors of
// 0.3 ignore the value, and send all tensors.
inline constexpr uint32_t kHasFrozen = 1;

// The chunks [first, end) of an exchange. As a payload: two little-endian u32.
struct Part {
  uint32_t first = 0;
  uint32_t end = 0;

  bool operator==(const Part&) const = default;
};

// Little-endian: kind u8, encoding u8, members u16, chunk u32, active u64, counter u64,
// payload_bytes u32, crc32c u32.
inline constexpr size_t kHeaderBytes = 32;

// The unit of locking, and the longest payload.
inline constexpr size_t kChunkBytes = 1 << 20;
inline constexpr size_t kChunkElements = kChunkBytes / sizeof(float);
// Float32 is the longest encoding.
inline constexpr size_t kMaxPayloadBytes = kChunkBytes;
// The longest Location or invitation.
inline constexpr size_t kMaxTextBytes = 1 << 10;

void EncodeHeader(const Header& header, std::span<std::byte, kHeaderBytes> out);

// InvalidArgument for unknown kinds and encodings, `members` where there are none, and a
// payload_bytes over the maximum. `bytes` may be longer than a header.
absl::StatusOr<Header> DecodeHeader(std::span<const std::byte> bytes);

}  // namespace grapevine::wire
