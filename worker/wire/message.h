#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "absl/container/inlined_vector.h"
#include "absl/status/statusor.h"
#include "api/member.h"
#include "worker/wire/encoding.h"

namespace grapevine::wire {

using api::MemberId;

// What members send each other; `->` leads to the answer.
//
// - An exchange by chunks: Offer, perhaps with the first Chunk -> Accept | Busy | Refuse; then both
//   sides send Chunk ... Done, or Abort. Later the passive side may repeat its Accept to ask for
//   another Offer. With Delta4 and Delta3 both sides send their Scales before the first Chunk.
//   Allow raises the limit that the sender has named in its offer or Accept
//   (gossip::ExchangeLimit).
// - State for a joiner: StateOpen -> StateAccept | StateRefuse (no free slot); then StateRequest ->
//   StateChunk, of which the joiner keeps a few in flight; at the end StateClose. The payload of a
//   StateRequest may be the digest of the joiner's own weights in that chunk (FNV-1a, a
//   little-endian u64). If the donor's are equal, its StateChunk has their checksum and no payload.
//   The payload of a StateOpen has the digests of the joiner's frozen tensors, each a
//   little-endian u64; the donor leaves those out. Chunks [0, n) of a state are the store's
//   weights, and [n, 2n) its momentum, unless a script's state follows in their place.
// - The chief's large `carry` objects: the same with CarryOpen, whose payload is the number of the
//   oldest publication that will do (u64). The member asks only for the chunks from n on.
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
// (worker/gossip/pairing.h).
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
  kCarryOpen,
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
  kAllow,
  kFragment,
  kProgress,
};

// Whether such frames are used only inside a transport.
inline bool IsForTransport(Kind kind) {
  return kind == Kind::kStreamInvitation || kind == Kind::kStreamBegins ||
         kind == Kind::kFragment || kind == Kind::kProgress;
}

// Identifies an exchange within a job: the active member and the number of its offer.
struct ExchangeId {
  MemberId active = 0;
  uint64_t counter = 0;

  bool operator==(const ExchangeId&) const = default;
};

// Precedes every payload on the wire. A field is 0 in the kinds of frames that it does not name.
struct Header {
  Kind kind = Kind::kAbort;
  Encoding encoding = Encoding::kFloat32;
  uint16_t members = 0;  // Sum, Mean: how many members' weights are in it
  // Chunk, Sum, Mean, StateRequest, StateChunk: its index. Offers, Accept, Allow: 1 + the sender's
  // limit, or 0 for none.
  uint32_t chunk = 0;
  // State frames carry the joiner's id and its own counter; Sum, Mean and LeaveOut those of the
  // lower member; Call and Ready those of their sender.
  ExchangeId exchange;
  uint32_t payload_bytes = 0;
  uint32_t crc32c = 0;  // chunks, Scales, StateOpen, CarryOpen: of the payload
  // Offer: the proposed size of the exchange's chunks. Accept: the same, or the store's size if its
  // sender cannot take smaller chunks.
  uint32_t chunk_elements = 0;
  uint32_t script_chunks = 0;  // StateAccept: the size of a script's state; 0: momentum follows
  // StateAccept: the digest of the donor's gossip::InitialOffer, if it has one. StateOpen: the
  // joiner accepts that offer, and then gets no weights.
  uint32_t initial_digest = 0;
  uint32_t passed_step = 0, edited_step = 0;  // Offer, OfferTogether: see gossip::EditOrder
  // Ready: the sender can average the momentum too. Offer or OfferTogether to such a member: this
  // exchange does, in as many chunks again after the weights.
  bool momentum = false;
  // Offer: the exchange may end early, and its chunks may be short (gossip::Exchange::IsPartSize).
  // Only such an offer may have a Part as its payload, and only then a Delta as its encoding.
  bool in_parts = false;
  // Chunk of the active side of an exchange in parts: the exchange ends with it. Nobody mixes the
  // later chunks that the passive side has sent already.
  bool last = false;
  // Accept that asks for another Offer, or Ready where nobody waits: its sender leaves the job
  // soon.
  // In a Ready, a counter of 1 says that it makes another step first.
  bool leaves = false;

  bool operator==(const Header&) const = default;
};

// The chunks [first, end) of an exchange. As a payload: two little-endian u32.
struct Part {
  uint32_t first = 0;
  uint32_t end = 0;

  bool operator==(const Part&) const = default;
};

// Little-endian: kind u8; u8 with the encoding in bits 0 to 3, then momentum, in_parts, last and
// leaves; members u16, chunk u32, active u64, counter u64, payload_bytes u32, crc32c u32. Only a
// frame that opens an exchange or a state transfer goes on with chunk_elements, script_chunks,
// initial_digest, passed_step and edited_step, each a u32: on a slow link, every byte of a short
// chunk's header counts.
inline constexpr size_t kLeastHeaderBytes = 32, kMostHeaderBytes = 52;

inline size_t HeaderBytes(Kind kind) {
  const bool opens = kind == Kind::kOffer || kind == Kind::kOfferTogether ||
                     kind == Kind::kAccept || kind == Kind::kStateOpen ||
                     kind == Kind::kStateAccept;
  return opens ? kMostHeaderBytes : kLeastHeaderBytes;
}

// The unit of locking, and the longest payload.
inline constexpr size_t kChunkBytes = 1 << 20;
inline constexpr size_t kChunkElements = kChunkBytes / sizeof(float);
// Float32 is the longest encoding.
inline constexpr size_t kMaxPayloadBytes = kChunkBytes;
// The longest Location or invitation.
inline constexpr size_t kMaxTextBytes = 1 << 10;

absl::InlinedVector<std::byte, kMostHeaderBytes> EncodeHeader(const Header& header);

// InvalidArgument for unknown kinds and encodings, `members` where there are none, and a
// payload_bytes over the maximum. `bytes` may be longer than a header.
absl::StatusOr<Header> DecodeHeader(std::span<const std::byte> bytes);

}  // namespace grapevine::wire
