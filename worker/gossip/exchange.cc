#include "worker/gossip/exchange.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "worker/gossip/adaptive_timeout.h"
#include "worker/wire/delta.h"

namespace grapevine::gossip {
namespace {

// In parts, the window holds what the link carries in a round trip and in a quarter of the
// period, within these limits.
constexpr Duration kLeastQueueTime = 20ms, kMostQueueTime = 200ms;
constexpr uint32_t kMostInPartWindow = 64;  // chunks
constexpr size_t kMostProbeChunks = 256;
// A batch holds what the link carries in this time, so it delays no chunk by much more.
constexpr Duration kBatchTime = 10ms;
// Bytes in flight: few, so that they and the kernel's copies of them stay in the caches, plus what
// a network of 25 Gb/s holds during a round trip.
constexpr int64_t kNearBytes = 512 << 10;
constexpr int64_t kBytesPerNs = 3;

Kind OfferOf(Exchange::Way way) {
  switch (way) {
    case Exchange::Way::kInPlace:
      return Kind::kOfferInPlace;
    case Exchange::Way::kTogether:
      return Kind::kOfferTogether;
    default:
      return Kind::kOffer;
  }
}

}  // namespace

wire::ChunkGrid Exchange::PartGrid(const wire::ChunkGrid& grid) {
  const bool divides = grid.chunk_elements % kSmallChunk == 0;
  return {.elements = grid.elements, .chunk_elements = divides ? kSmallChunk : grid.chunk_elements};
}

bool Exchange::IsPartSize(size_t chunk_elements, const wire::ChunkGrid& grid) {
  const size_t longest = PartGrid(grid).chunk_elements;
  return chunk_elements == longest ||
         (chunk_elements > 0 && chunk_elements % wire::kDeltaBlock == 0 &&
          longest % chunk_elements == 0);
}

size_t Exchange::ProbeSize(const wire::ChunkGrid& grid) {
  const size_t least = std::max(2 * wire::kDeltaBlock, grid.elements / kMostProbeChunks);
  size_t size = PartGrid(grid).chunk_elements;
  while (size / 2 >= least && IsPartSize(size / 2, grid)) size /= 2;
  return size;
}

uint32_t Exchange::MostDeltaChunks(size_t chunk_elements) {
  return static_cast<uint32_t>(wire::kMaxPayloadBytes / wire::DeltaBlocks(chunk_elements));
}

int64_t Exchange::WindowBytes(std::optional<Duration> round_trip) {
  if (!round_trip) return 0;
  return std::min(kMostBytes,
                  kNearBytes + kBytesPerNs * std::min<Duration>(*round_trip, 1s).count());
}

bool Exchange::Fits(const Terms& terms, const wire::ChunkGrid& grid) {
  const bool delta = wire::IsDelta(terms.encoding);
  if (!terms.in_parts) return !terms.part && !delta;
  if (terms.way != Way::kByChunks || !IsPartSize(terms.chunk_elements, grid)) return false;
  if (terms.momentum && terms.chunk_elements != PartGrid(grid).chunk_elements) return false;
  const wire::ChunkGrid parts{.elements = grid.elements, .chunk_elements = terms.chunk_elements};
  if (!terms.part) return !delta;
  const auto [first, end] = *terms.part;
  if (delta && end - first > MostDeltaChunks(terms.chunk_elements)) return false;
  return terms.momentum ? first == 0 && end == 2 * parts.chunks()
                        : first < end && end <= parts.chunks();
}

Exchange::Exchange(const Terms& terms, const wire::ChunkGrid& grid, Time now, Duration timeout,
                   Effects& effects)
    : terms_(terms),
      store_grid_(grid),
      grid_(grid),
      begun_at_(now),
      timeout_(timeout),
      state_(terms.begun_here ? State::kOffered : State::kStreaming),
      deadline_(now + timeout),
      first_(terms.part ? terms.part->first : 0),
      awaits_scales_(wire::IsDelta(terms.encoding)),
      limit_(terms.own_limit, terms.peer_limit, terms.patience) {
  if (terms.chunk_elements != 0) grid_.chunk_elements = terms.chunk_elements;
  end_ = terms.part ? terms.part->end : Chunks();
  Send(terms.begun_here ? OfferOf(terms.way) : Kind::kAccept, effects);
  if (!terms.begun_here) Flow(now, effects);
}

void Exchange::Flow(Time now, Effects& effects) {
  flows_since_ = now;
  if (awaits_scales_) effects.list.push_back(ScalesEffect(Effect::Kind::kSendScales));
  if (IsToldSums()) {
    sent_ = end_;  // from now on the peer may change our weights
  } else if (terms_.way != Way::kByChunks) {
    Average(effects);
  }
}

Effect Exchange::ScalesEffect(Effect::Kind kind) const {
  const size_t bytes = (end_ - first_) * wire::DeltaBlocks(grid_.chunk_elements);
  return {.kind = kind,
          .peer = terms_.peer,
          .header = {.kind = Kind::kScales,
                     .encoding = terms_.encoding,
                     .exchange = terms_.id,
                     .payload_bytes = static_cast<uint32_t>(bytes)},
          .address = {},
          .range = {.elements = grid_.chunk_elements},
          .part = {first_, end_}};
}

wire::Range Exchange::MixedRange() const {
  const auto offset = [&](uint32_t chunk) {
    return std::min(grid_.OffsetOf(chunk), grid_.elements);
  };
  return {.offset = offset(first_), .elements = offset(mixed_) - offset(first_)};
}

Duration Exchange::ChunkDelay() const {
  const int64_t chunks = std::max<int64_t>(mixed_ - first_, 1);
  return flowed_ / chunks * in_flight_sum_ / chunks;
}

bool Exchange::CarriesPayload(Kind kind) const {
  return IsToldSums() ? kind == Kind::kDone : kind == Kind::kChunk || kind == Kind::kScales;
}

bool Exchange::OnFrame(Time now, const Header& header, const MixResult& sums, Effects& effects) {
  GRAPEVINE_CHECK(!ended() && !(mixing_ && terms_.way == Way::kByChunks));
  if (header.encoding == terms_.encoding &&
      (CarriesPayload(header.kind) || header.payload_bytes == 0)) {
    switch (header.kind) {
      case Kind::kAccept:
        if (state_ != State::kOffered || !Agree(header.chunk_elements)) break;
        limit_.OnAccept(header.chunk - 1);
        OnAccept(now, effects);
        return true;
      case Kind::kAllow:
        if (state_ == State::kOffered) break;
        limit_.OnAllow(header.chunk - 1);
        Progress(now);
        return true;
      case Kind::kBusy:
        if (state_ != State::kOffered) break;
        End(Outcome::kBusy);
        return true;
      case Kind::kRefuse:
        if (state_ != State::kOffered) break;
        End(Outcome::kRefused);
        return true;
      case Kind::kScales:
        if (!OnScales(now, header, effects)) break;
        return true;
      case Kind::kChunk:
        if (!OnChunk(now, header, effects)) break;
        return true;
      case Kind::kDone:
        if (IsToldSums() != (header.payload_bytes == sizeof sums)) break;
        if (!OnDone(sums, effects)) break;
        NoteFlow(now);  // our own chunks may have taken longer than the peer's
        return true;
      case Kind::kAbort:
        EndEarly();
        return true;
      default:
        break;
    }
  }
  GiveUp(effects);
  return false;
}

bool Exchange::OnScales(Time now, const Header& header, Effects& effects) {
  if (state_ != State::kStreaming || !awaits_scales_) return false;
  Effect take = ScalesEffect(Effect::Kind::kTakeScales);
  if (header.payload_bytes != take.header.payload_bytes) return false;
  Progress(now);
  mixing_ = true;
  take.header = header;
  effects.list.push_back(std::move(take));
  return true;
}

bool Exchange::OnChunk(Time now, const Header& header, Effects& effects) {
  if (state_ == State::kAwaitingDone && cut_ && terms_.begun_here) {
    const bool sent_ahead = header.chunk >= end_ && header.chunk < end_ + kMostInPartWindow;
    if (!sent_ahead) return false;
    Progress(now);
    bytes_ += header.payload_bytes;
    return true;
  }
  if (terms_.way != Way::kByChunks || state_ != State::kStreaming || awaits_scales_) return false;
  if (header.chunk != mixed_ || header.payload_bytes != BytesOf(mixed_)) return false;
  if (header.last) {
    if (!terms_.in_parts || terms_.begun_here || terms_.momentum) return false;
    end_ = mixed_ + 1;
  }
  NoteFlow(now);
  if (mixed_ == first_) first_wait_ = flowed_;
  bytes_ += header.payload_bytes;
  in_flight_sum_ += sent_ - mixed_;
  // Both ends must subtract the same two snapshots, so ours is taken before the peer's is mixed in.
  if (sent_ == mixed_) SendChunk(effects);
  // Restarted before mixing: a chunk that arrived late must not be cut off by the old deadline.
  Progress(now);
  mixing_ = true;
  effects.list.push_back({.kind = Effect::Kind::kMix,
                          .peer = terms_.peer,
                          .header = header,
                          .address = {},
                          .range = RangeOf(mixed_),
                          .batch = BatchFrom(mixed_)});
  return true;
}

// Whether both ends have the same size of chunks now.
bool Exchange::Agree(size_t chunk_elements) {
  if (chunk_elements == grid_.chunk_elements) return true;
  if (terms_.in_parts || chunk_elements != store_grid_.chunk_elements || sent_ > 0) return false;
  grid_.chunk_elements = chunk_elements;
  end_ = Chunks();
  return true;
}

uint32_t Exchange::BytesOf(uint32_t chunk) const {
  return static_cast<uint32_t>(wire::RangeBytes(terms_.encoding, RangeOf(chunk), terms_.trained));
}

uint32_t Exchange::BatchFrom(uint32_t chunk) const {
  const int64_t carried = (mixed_ - first_) * kBatchTime / (flowed_ + 1ns);
  const uint32_t end = chunk < grid_.chunks() ? std::min(end_, grid_.chunks()) : end_;
  return std::clamp<int64_t>(carried, 1, std::clamp(AllowedChunks(), chunk + 1, end) - chunk);
}

wire::Range Exchange::RangeOf(uint32_t chunk) const {
  wire::Range range = grid_.RangeOf(chunk % grid_.chunks());
  range.of_momentum = chunk >= grid_.chunks();
  range.predicted = (terms_.part || limit_.was_set()) && !terms_.momentum;
  return range;
}

uint32_t Exchange::Window() const {
  if (terms_.window_bytes == 0 && !terms_.in_parts) return kWindow;
  const auto bytes = wire::PayloadBytes(terms_.encoding, grid_.chunk_elements);
  const int64_t window_bytes = terms_.window_bytes == 0 ? kMostBytes : terms_.window_bytes;
  const auto most = std::max<uint32_t>(2, static_cast<uint32_t>(window_bytes / bytes));
  if (!terms_.in_parts) return most;
  const Duration round_trip = std::max(first_wait_, answered_after());
  const Duration queue = terms_.period == Duration()
                             ? kMostQueueTime
                             : std::clamp(terms_.period / 4, kLeastQueueTime, kMostQueueTime);
  const int64_t arrived = mixed_ - first_;
  int64_t carried = arrived * (queue + round_trip) / (flowed_ + answered_after() + 1ns);
  // A thin link may let the first few short chunks through at once.
  if (grid_.chunk_elements < PartGrid(store_grid_).chunk_elements)
    carried = std::min(carried, arrived / 2 + 1);
  return std::clamp<int64_t>(carried + 1, 2, std::min(most, kMostInPartWindow));
}

void Exchange::OnAccept(Time now, Effects& effects) {
  // The peer times out no earlier than we do, and from then on relies on its weights not being
  // changed from here. So averaging must not begin after our deadline.
  if (terms_.way == Way::kInPlace && now >= deadline_) return GiveUp(effects);
  state_ = State::kStreaming;
  Progress(now);
  Flow(now, effects);
}

void Exchange::Average(Effects& effects) {
  mixing_ = true;
  sent_ = end_;
  effects.list.push_back(
      {.kind = Effect::Kind::kAverage,
       .peer = terms_.peer,
       .header = {.encoding = terms_.encoding},
       .address = {},
       .range = {.of_momentum = terms_.momentum, .predicted = limit_.was_set()}});
}

bool Exchange::OnDone(const MixResult& sums, Effects& effects) {
  if (IsToldSums()) {
    const bool measured = sums.distance_sq >= 0 && sums.norm_sq >= 0;
    if (state_ != State::kStreaming || !measured) return false;
    sums_ = sums;
    EndMixing(effects);
  }
  peer_is_done_ = state_ == State::kAwaitingDone || (mixing_ && terms_.way == Way::kTogether);
  if (state_ == State::kAwaitingDone) End(Outcome::kCompleted);
  return peer_is_done_;
}

void Exchange::OnMixed(const MixResult& sums, Effects& effects) {
  GRAPEVINE_CHECK(mixing_);
  mixing_ = false;
  if (std::exchange(awaits_scales_, false)) return;
  sums_.distance_sq += sums.distance_sq;
  sums_.norm_sq += sums.norm_sq;
  if (terms_.way != Way::kByChunks || ++mixed_ == end_) EndMixing(effects);
}

void Exchange::EndMixing(Effects& effects) {
  state_ = State::kAwaitingDone;
  mixed_ = end_;
  effects.list.push_back({.kind = Effect::Kind::kMixedAll,
                          .peer = terms_.peer,
                          .header = {},
                          .address = {},
                          .range = {.elements = MixedElements()}});
  Send(Kind::kDone, effects);
  if (peer_is_done_) End(Outcome::kCompleted);
}

void Exchange::OnLost() { EndEarly(); }

void Exchange::GiveUp(Effects& effects) {
  Send(Kind::kAbort, effects);
  EndEarly();
}

bool Exchange::MaySend() const {
  if (state_ == State::kOffered) return terms_.ahead && sent_ == 0;
  return state_ == State::kStreaming && !mixing_ && !awaits_scales_ && sent_ < end_ &&
         sent_ < mixed_ + Window() && sent_ < AllowedChunks();
}

uint32_t Exchange::AllowedChunks() const {
  return std::min<size_t>(AllowedElements() / grid_.chunk_elements, end_);
}

uint32_t Exchange::reached() const {
  const size_t elements = std::max(grid_.OffsetOf(mixed_), averaged_);
  return elements < grid_.elements ? elements / store_grid_.chunk_elements : store_grid_.chunks();
}

void Exchange::OnTime(Time now, std::optional<uint32_t> own_limit, Effects& effects) {
  if (state_ == State::kOffered) return;
  if (!own_limit || state_ != State::kStreaming) limit_.Lift();
  if (limit_.OnTime(now, own_limit.value_or(0), reached()) && state_ == State::kStreaming) {
    Send(Kind::kAllow, effects);
  }
}

void Exchange::OnMoved(Time now, size_t elements) {
  averaged_ = std::max(averaged_, elements);
  Progress(now);
}

void Exchange::SendChunk(Effects& effects) {
  cut_ = terms_.in_parts && flowed_ > terms_.longest && sent_ + 1 < end_;
  if (cut_) end_ = sent_ + 1;
  const Header header{.kind = Kind::kChunk,
                      .encoding = terms_.encoding,
                      .chunk = sent_,
                      .exchange = terms_.id,
                      .payload_bytes = BytesOf(sent_),
                      .last = cut_};
  effects.list.push_back({.kind = Effect::Kind::kSendChunk,
                          .peer = terms_.peer,
                          .header = header,
                          .address = {},
                          .range = RangeOf(sent_),
                          .batch = BatchFrom(sent_)});
  ++sent_;
}

void Exchange::Progress(Time now) {
  // The timeout knows nothing of a new link, on which one lost packet may take several chunks'
  // time.
  const Duration for_link = terms_.in_parts ? 4 * longest_gap_ : Duration();
  deadline_ = now + std::max(timeout_, std::min(for_link, AdaptiveTimeout::kMost));
}

void Exchange::NoteFlow(Time now) {
  const Duration before = std::exchange(flowed_, now - *flows_since_ - limit_.Stood(now));
  longest_gap_ = std::max(longest_gap_, flowed_ - before);
}

void Exchange::End(Outcome outcome) {
  state_ = State::kEnded;
  outcome_ = outcome;
}

void Exchange::EndEarly() { End(sent_ > first_ ? Outcome::kTorn : Outcome::kTimedOut); }

void Exchange::Send(Kind kind, Effects& effects) const {
  const bool with_sums = kind == Kind::kDone && terms_.way == Way::kInPlace && terms_.begun_here;
  uint32_t payload_bytes = with_sums ? sizeof(MixResult) : 0;
  if (kind == Kind::kOffer && terms_.part) payload_bytes = sizeof(wire::Part);
  Header header{.kind = kind,
                .encoding = terms_.encoding,
                .exchange = terms_.id,
                .payload_bytes = payload_bytes,
                .momentum = terms_.momentum && kind == OfferOf(terms_.way),
                .in_parts = terms_.in_parts && kind == Kind::kOffer};
  if (kind == OfferOf(terms_.way) || kind == Kind::kAccept || kind == Kind::kAllow) {
    header.chunk = limit_.own() + 1;
  }
  if (kind == OfferOf(terms_.way)) {
    header.passed_step = terms_.edits.passed;
    header.edited_step = terms_.edits.edited;
  }
  if (kind == Kind::kOffer || kind == Kind::kAccept) {
    header.chunk_elements = static_cast<uint32_t>(grid_.chunk_elements);
  }
  effects.list.push_back({.kind = Effect::Kind::kSend,
                          .peer = terms_.peer,
                          .header = header,
                          .address = {},
                          .sums = sums_,
                          .part = {first_, end_}});
}

}  // namespace grapevine::gossip
