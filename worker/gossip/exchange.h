#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/clock.h"
#include "worker/gossip/edit_order.h"
#include "worker/gossip/effects.h"
#include "worker/gossip/exchange_limit.h"
#include "worker/wire/average.h"
#include "worker/wire/chunk_grid.h"
#include "worker/wire/message.h"

namespace grapevine::gossip {

// One exchange as one of its two ends sees it: which chunk may be sent, which is due, when it is
// over. It holds no weights and reads no clock. An instance ends once and is then thrown away.
//
// clang-format off
//   state         what happens                     next          what it does
//   ------------  -------------------------------  ------------  ----------------------------------
//   (none)        we offer                         Offered       send Offer
//   (none)        we accept an offer               Streaming     send Accept
//   Offered       the first chunk goes ahead       Offered       snapshot and send chunk 0
//   Offered       Accept                           Streaming
//   Offered       Busy | Refuse                    Ended         outcome Busy | Refused
//   Streaming     sent < chunks and                Streaming     snapshot and send chunk `sent`
//                 sent < mixed + window
//   Streaming     Chunk `mixed`                    Streaming     snapshot and send it first unless
//                                                                it is sent already; restart the
//                                                                deadline; mix it
//   Streaming     mixed, and it was not the last   Streaming
//   Streaming     mixed, and it was the last       AwaitingDone  send Done
//   Streaming     our limit rises, or holds it up  Streaming     send Allow
//   Streaming     Allow                            Streaming     restart the deadline
//   Streaming     spoilt: checksum, not finite     Ended         send Abort; outcome Torn
//   AwaitingDone  Done                             Ended         outcome Completed
//   With a Delta, both sides send their Scales when they begin to stream, and no chunk before:
//   Streaming     Scales                           Streaming     agree with them
//   In parts:
//   Streaming     it has taken long; active side   Streaming     mark the next chunk as the last
//   Streaming     a Chunk marked as the last       Streaming     as for any last chunk
//   AwaitingDone  a Chunk after the one marked     AwaitingDone  restart the deadline
//   In place, the active side:
//   Offered       Accept before the deadline       Streaming     average both models
//   Streaming     averaged                         AwaitingDone  send Done with the sums
//   Streaming     not finite                       Ended         send Abort; outcome Torn
//   In place, the passive side:
//   Streaming     Done with the sums               Ended         send Done; outcome Completed
//   Together, both sides: as the active side in place, but Done carries no sums. The passive side
//   begins to average when it accepts, and the peer's Done may come before we have finished.
//   In every case:
//   any           Abort | peer lost                Ended         outcome Torn, or TimedOut before
//                                                                chunk 0 was sent
//   any           deadline passed | stopped        Ended         the same, and send Abort
//   any           any other frame (an error)       Ended         the same, and send Abort
// clang-format on
//
// Both sides send their chunks in ascending order. The peer mixes chunk k only after sending its
// own chunk k, so its Done comes after all of its chunks, and a Done that comes before we have
// mixed them all is a protocol error. At most a window of chunks is sent and not mixed, and at most
// twice as many wait in a transport, so memory does not grow with the model.
//
// These chunks are the store's, or smaller ones if Offer and Accept name the same size.
//
// An exchange in parts is for a link that may be thin. It may begin and end at any chunk, and its
// window only holds what the link carries in a fraction of a step. So each chunk is recent when it
// is mixed, however many steps the exchange takes, and no long queue delays other traffic.
//
// Thread-compatible.
class Exchange {
 public:
  enum class State : uint8_t { kOffered, kStreaming, kAwaitingDone, kEnded };
  enum class Outcome : uint8_t { kNone, kCompleted, kBusy, kRefused, kTimedOut, kTorn };

  // Chunks in flight, unless the terms limit their bytes: enough to keep a loopback connection busy
  // while the other end mixes.
  static constexpr uint32_t kWindow = 8;

  // Elements of chunks that stay in the caches while they are encoded, sent and mixed.
  static constexpr size_t kSmallChunk = 1 << 16;

  // The most that the terms let be in flight.
  static constexpr int64_t kMostBytes = 8 << 20;

  // How the two models are averaged.
  enum class Way : uint8_t {
    kByChunks,  // both sides send each other their chunks
    kInPlace,   // the active side averages both models in memory
    kTogether,  // both sides average at the same time, over a link of their own
  };

  struct Terms {
    ExchangeId id;
    MemberId peer = 0;
    Encoding encoding = Encoding::kFloat32;
    bool begun_here = false;  // we are the active side
    Way way = Way::kByChunks;
    // Send the first chunk right after the offer, before the answer: this saves a small model a
    // round trip, and is wasted if the offer is declined. A peer that was stalled may find the
    // chunk together with our Abort and mix it first, so the exchange then counts as torn, as after
    // any chunk. REQUIRES: by chunks and begun here.
    bool ahead = false;
    bool momentum = false;      // averaged after the weights; REQUIRES: not in place
    size_t chunk_elements = 0;  // the proposed size of chunks; 0: the store's
    int64_t window_bytes = 0;   // in flight, but at least two chunks; 0: kWindow chunks
    // See Header::in_parts. REQUIRES: by chunks, not ahead, and IsPartSize(chunk_elements).
    bool in_parts = false;
    std::optional<wire::Part> part;  // nullopt: all chunks; REQUIRES: in parts, and Fits
    // In parts: it ends early after this time. REQUIRES: begun here, and no momentum.
    Duration longest = Duration::max();
    Duration period{};          // between two exchanges that are owed, usually a step; 0: not known
    size_t trained = SIZE_MAX;  // see wire::CodedIn
    // See ExchangeLimit. REQUIRES: no limits in place.
    uint32_t own_limit = kNoLimit, peer_limit = kNoLimit;
    Duration patience{};
    EditOrder edits;  // for an offer

    size_t FirstElement() const { return part ? part->first * chunk_elements : 0; }
  };

  // The longest chunks of exchanges in parts, for a store with this grid.
  static wire::ChunkGrid PartGrid(const wire::ChunkGrid& grid);
  // Whether an exchange in parts can have chunks of this size: that of PartGrid, or whole blocks of
  // a Delta that divide it.
  static bool IsPartSize(size_t chunk_elements, const wire::ChunkGrid& grid);
  // The size of the chunks with which a link is measured first. A few of them are a small share of
  // the model, and all of them cost a fast link little.
  static size_t ProbeSize(const wire::ChunkGrid& grid);
  // The most chunks of a part in a Delta, whose scales are one payload.
  static uint32_t MostDeltaChunks(size_t chunk_elements);
  // See Terms::window_bytes. `round_trip`: nullopt unless frames go over TCP.
  static int64_t WindowBytes(std::optional<Duration> round_trip);
  // Whether an exchange with these terms is possible.
  static bool Fits(const Terms& terms, const wire::ChunkGrid& grid);

  // Sends an offer or Accept. `timeout`: how long the peer may be silent. REQUIRES, for an offer
  // in place: no longer than the timeout of any other member.
  Exchange(const Terms& terms, const wire::ChunkGrid& grid, Time now, Duration timeout,
           Effects& effects);

  const Terms& terms() const { return terms_; }
  State state() const { return state_; }
  Outcome outcome() const { return outcome_; }
  bool ended() const { return state_ == State::kEnded; }
  Time begun_at() const { return begun_at_; }
  Time deadline() const { return deadline_; }
  Time wake_at() const { return std::min(deadline_, limit_.wake_at()); }
  const MixResult& sums() const { return sums_; }
  // The size of the chunks, once an offer is accepted.
  size_t chunk_elements() const { return grid_.chunk_elements; }
  bool accepted() const { return flows_since_.has_value(); }
  // The chunks that are mixed so far, and the weights in them.
  wire::Part mixed() const { return {first_, mixed_}; }
  wire::Range MixedRange() const;
  size_t MixedElements() const { return MixedRange().elements; }
  double MixedShare() const {
    return static_cast<double>(MixedElements()) / static_cast<double>(grid_.elements);
  }
  // The bytes of the chunks received, and the time from the Accept to the last of them or to Done.
  // That leaves out the time for which it has stood still at its limit.
  int64_t bytes() const { return bytes_; }
  Duration flowed() const { return flowed_; }
  // Whether chunks have arrived throughout that time, so that no stall has made it long.
  bool was_steady() const { return longest_gap_ < flowed_ / 2 && mixed_ - first_ >= 4; }
  // The mean time from the snapshot of a chunk until it is mixed, by Little's law.
  Duration ChunkDelay() const;
  // From the offer to its Accept; 0 on the passive side. REQUIRES: accepted().
  Duration answered_after() const { return *flows_since_ - begun_at_; }

  // Handles a frame of this exchange from its peer; `sums` are those that a Done carries. False for
  // a protocol error, which ends the exchange.
  bool OnFrame(Time now, const Header& header, const MixResult& sums, Effects& effects);
  // The averaging progresses. `elements`: that a link has averaged so far.
  void OnMoved(Time now, size_t elements = 0);
  void OnMixed(const MixResult& sums, Effects& effects);  // may end it
  void OnLost();
  void GiveUp(Effects& effects);  // deadline, spoilt chunk, or this member stops

  const ExchangeLimit& limit() const { return limit_; }
  size_t AllowedElements() const { return store_grid_.OffsetOf(limit_.end()); }
  // The store's first chunk that it has not passed.
  uint32_t reached() const;
  // `own_limit`: as in the terms, but now. nullopt: both limits are to be ignored.
  void OnTime(Time now, std::optional<uint32_t> own_limit, Effects& effects);

  bool MaySend() const;
  // REQUIRES: MaySend().
  void SendChunk(Effects& effects);

 private:
  bool CarriesPayload(Kind kind) const;
  bool OnScales(Time now, const Header& header, Effects& effects);
  bool OnChunk(Time now, const Header& header, Effects& effects);
  bool Agree(size_t chunk_elements);
  void Flow(Time now, Effects& effects);
  Effect ScalesEffect(Effect::Kind kind) const;
  uint32_t BytesOf(uint32_t chunk) const;
  uint32_t BatchFrom(uint32_t chunk) const;  // see Effect::batch
  uint32_t Chunks() const { return grid_.chunks() * (terms_.momentum ? 2 : 1); }
  wire::Range RangeOf(uint32_t chunk) const;
  uint32_t Window() const;
  void OnAccept(Time now, Effects& effects);
  void Average(Effects& effects);
  bool IsToldSums() const { return terms_.way == Way::kInPlace && !terms_.begun_here; }
  bool OnDone(const MixResult& sums, Effects& effects);
  void EndMixing(Effects& effects);
  void Progress(Time now);
  uint32_t AllowedChunks() const;
  void NoteFlow(Time now);
  void End(Outcome outcome);
  void EndEarly();
  void Send(Kind kind, Effects& effects) const;

  const Terms terms_;
  const wire::ChunkGrid store_grid_;
  wire::ChunkGrid grid_;
  const Time begun_at_;
  const Duration timeout_;
  State state_;
  Outcome outcome_ = Outcome::kNone;
  Time deadline_;
  const uint32_t first_;
  uint32_t end_ = 0;
  uint32_t sent_ = first_;  // the next chunk to send
  uint32_t mixed_ = first_;
  bool cut_ = false;  // `end_` is before the end of the part
  bool awaits_scales_;
  bool mixing_ = false;  // the driver is taking the scales, or mixing chunk `mixed_` or all of them
  std::optional<Time> flows_since_;
  Duration first_wait_{}, flowed_{};  // from then until the first chunk, and the latest frame
  Duration longest_gap_{};            // between two such frames
  int64_t in_flight_sum_ = 0;         // chunks that were sent and not mixed, at each arrival
  int64_t bytes_ = 0;
  bool peer_is_done_ = false;
  MixResult sums_;
  size_t averaged_ = 0;  // elements, by a link
  ExchangeLimit limit_;
};

}  // namespace grapevine::gossip
