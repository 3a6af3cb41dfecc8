#include "worker/gossip/link_fitter.h"

#include <algorithm>
#include <cmath>
#include <utility>

namespace grapevine::gossip {
namespace {

// An exchange in Float32 that is shorter is never late. Its time is mostly waiting for processors
// and round trips, which no encoding shortens.
constexpr Duration kNeverLate = 20ms;

// Shorter chunks would spend too much of the link on headers, or of the processor on frames.
constexpr size_t kLeastChunkBytes = 768;
constexpr Duration kLeastChunkTime = 8ms;
// Short chunks that follow each other sooner were limited by the processor, and not by the link.
constexpr Duration kFrameTime = 1ms;
constexpr double kSurelyThin = 1e6;  // bytes per second

bool IsClearlyFaster(Duration delta, Duration floats) { return delta < floats * 3 / 4; }

}  // namespace

void LinkFitter::Fit(const wire::ExchangePolicy& policy, Duration step, Exchange::Terms& terms) {
  reason_ = Reason::kOther;
  const auto found = peers_.find(terms.peer);
  const Peer peer = found == peers_.end() ? Peer() : found->second;
  const bool adapts = policy.adapts();
  const bool by_chunks = terms.way == Exchange::Way::kByChunks;
  const bool thin = adapts && by_chunks && peer.speed.thin();
  const Duration period = policy.Period(step);

  Encoding encoding = policy.encoding.value_or(Encoding::kFloat32);
  if (thin && !policy.encoding && !peer.measures()) {
    encoding = ChooseOnThinLink(peer.speed, period);
  }
  if (adapts && by_chunks && peer.speed.fast() && !policy.encoding) {
    reason_ = ChooseOnFastLink(peer, std::max(step, period));
    if (reason_ == Reason::kFloatsAreLate) encoding = Encoding::kDelta4;
  }
  const bool measures_part =
      reason_ == Reason::kMeasuresFloats && PartToMeasure(peer).end < grid_.chunks();
  const bool wants_delta = wire::IsDelta(encoding);
  const uint32_t chunks = grid_.chunks() * (terms.momentum ? 2 : 1);
  const bool fits = adapts || chunks <= Exchange::MostDeltaChunks(grid_.chunk_elements);
  terms.encoding =
      wants_delta && !(by_chunks && fits && peer.exchanges > 0) ? Encoding::kBFloat16 : encoding;
  terms.in_parts =
      by_chunks && ((wants_delta && fits) || measures_part || (adapts && !peer.speed.fast()));
  if (!terms.in_parts) return;

  const bool sets_size = adapts && !peer.speed.fast() && peer.latest_rate > 0;
  // Short chunks need more round trips, which could make a fast link seem thin.
  const bool shortens = sets_size && (thin || !peer.got_all);
  terms.chunk_elements =
      shortens ? ChunkElements(peer, terms.encoding, period) : grid_.chunk_elements;
  terms.ahead = false;
  if (thin || sets_size || wire::IsDelta(terms.encoding)) {
    const bool measures_floats = !policy.encoding && peer.measures();
    terms.part = adapts ? NextPart(peer.speed, terms, measures_floats ? 2 * Moment() : kPartTime)
                        : wire::Part{0, chunks};
  }
  if (measures_part) terms.part = PartToMeasure(peer);
  if (adapts && !terms.part) terms.chunk_elements = Exchange::ProbeSize(store_grid_);
  if (measures_part || (adapts && !peer.speed.fast())) {
    terms.longest = thin ? 2 * kPartTime : stall_ / 2;
  }
}

LinkFitter::Reason LinkFitter::ChooseOnFastLink(const Peer& peer, Duration period) {
  const Duration floats = peer.floats.get();
  if (period == Duration() || floats <= std::max(period / 2, kNeverLate)) return Reason::kOther;
  if (!peer.floats.measured_twice()) return Reason::kMeasuresFloats;
  // The link may have become slower. A whole model in Float32 would then take very long.
  if (peer.got_delta && !IsClearlyFaster(peer.deltas.latest(), floats)) {
    return Reason::kMeasuresFloats;
  }
  if (!peer.deltas.measured_twice() || IsClearlyFaster(peer.deltas.get(), floats)) {
    return peer.measures() ? Reason::kMeasuresFloats : Reason::kFloatsAreLate;
  }
  return peer.measures() ? Reason::kFloatsAreLate : Reason::kOther;
}

// What takes a moment in Float32.
wire::Part LinkFitter::PartToMeasure(const Peer& peer) const {
  const double share = std::min(1.0, ToSeconds(Moment()) / ToSeconds(peer.floats.get()));
  return {0, static_cast<uint32_t>(std::ceil(share * grid_.chunks()))};
}

Encoding LinkFitter::ChooseOnThinLink(const LinkSpeed& speed, Duration period) const {
  const double most = speed.bytes_per_second() * ToSeconds(std::max(period / 4, Moment()));
  for (const Encoding encoding : {Encoding::kFloat32, Encoding::kDelta4}) {
    if (static_cast<double>(wire::PayloadBytes(encoding, grid_.elements)) <= most) return encoding;
  }
  return Encoding::kDelta3;
}

size_t LinkFitter::ChunkElements(const Peer& peer, Encoding encoding, Duration period) const {
  const double rate = peer.speed.thin() ? peer.speed.bytes_per_second() : peer.latest_rate;
  const Duration wanted = period == Duration() ? Moment() : std::min(period / 3, 2 * Moment());
  const Duration round_trip = peer.round_trip.measured_twice() ? peer.round_trip.get() : Duration();
  const double most = rate * ToSeconds(std::max({wanted, round_trip, kLeastChunkTime}));
  size_t elements = grid_.chunk_elements;
  while (static_cast<double>(wire::PayloadBytes(encoding, elements)) > most &&
         wire::PayloadBytes(encoding, elements / 2) >= kLeastChunkBytes &&
         Exchange::IsPartSize(elements / 2, store_grid_)) {
    elements /= 2;
  }
  return elements;
}

// On a thin link, it takes `time` at most.
wire::Part LinkFitter::NextPart(const LinkSpeed& speed, const Exchange::Terms& terms,
                                Duration time) const {
  const wire::ChunkGrid grid{.elements = grid_.elements, .chunk_elements = terms.chunk_elements};
  double most = wire::IsDelta(terms.encoding) ? Exchange::MostDeltaChunks(grid.chunk_elements)
                                              : grid.chunks();
  if (speed.thin()) {
    const auto chunk = static_cast<double>(wire::PayloadBytes(terms.encoding, grid.chunk_elements));
    most = std::clamp(std::floor(speed.bytes_per_second() * ToSeconds(time) / chunk), 1.0, most);
  }
  // A part of a link that is not measured must not be a short rest, which would end too soon.
  // On a thin link, an exchange may have been cut although the model would fit.
  const bool continues = speed.thin() || (speed.fast() && grid.chunks() > most);
  const auto next = static_cast<uint32_t>(next_element_ / grid.chunk_elements);
  const uint32_t first = continues ? next : 0;
  const double left = grid.chunks() - first;
  return {first, first + static_cast<uint32_t>(std::ceil(left / std::ceil(left / most)))};
}

void LinkFitter::Measure(const Exchange& exchange, Reason reason, Peer& peer) const {
  const Exchange::Terms& terms = exchange.terms();
  const bool completed = exchange.outcome() == Exchange::Outcome::kCompleted;
  const bool soon = exchange.flowed() < Moment();
  const bool short_chunks = exchange.chunk_elements() < grid_.chunk_elements;
  const auto [first, end] = exchange.mixed();
  const bool frames_limit = short_chunks && !soon && exchange.flowed() < (end - first) * kFrameTime;
  peer.round_trip.Note(exchange.answered_after());
  if (terms.way != Exchange::Way::kByChunks) {
    peer.speed = {};
  } else if (exchange.bytes() > 0 && (completed || !soon) && reason != Reason::kFloatsAreLate) {
    peer.latest_rate = static_cast<double>(exchange.bytes()) / ToSeconds(exchange.flowed() + 1ns);
    const bool tells_speed =
        !frames_limit || peer.speed.thin() || peer.latest_rate >= LinkSpeed::kFastBytesPerSecond;
    // A second measurement in Float32 would leave most of the model unmixed for as long again.
    if (tells_speed && peer.exchanges == 0 && !soon && exchange.was_steady() &&
        peer.latest_rate < kSurelyThin) {
      peer.speed.SetThin(peer.latest_rate);
    } else if (tells_speed) {
      peer.speed.Note(exchange.bytes(), exchange.flowed(), soon);
    }
  }
  peer.got_all = exchange.MixedElements() == grid_.elements;
  peer.got_delta = wire::IsDelta(terms.encoding);
  if (!peer.speed.fast()) {
    peer.floats = peer.deltas = {};
  } else if (exchange.MixedElements() > 0 && (completed || !soon) && !short_chunks) {
    const Duration whole = FromSeconds(ToSeconds(exchange.flowed()) / exchange.MixedShare());
    if (terms.encoding == Encoding::kFloat32) peer.floats.Note(whole);
    if (terms.encoding == Encoding::kDelta4) peer.deltas.Note(whole);
  }
}

void LinkFitter::OnEnded(const Exchange& exchange) {
  const Reason reason = std::exchange(reason_, Reason::kOther);
  if (!exchange.accepted()) return;
  const Exchange::Terms& terms = exchange.terms();
  Peer& peer = peers_[terms.peer];
  Measure(exchange, reason, peer);
  const bool completed = exchange.outcome() == Exchange::Outcome::kCompleted;
  const bool only_measured =
      reason == Reason::kMeasuresFloats || (peer.measures() && peer.speed.thin());
  if (completed && !only_measured) peer.encoding = terms.encoding;
  ++peer.exchanges;
  const bool all_fast = slowest_ && slowest_->bytes_per_second == 0 && !peer.speed.thin();
  if (!all_fast || peer.encoding != slowest_->encoding) FindSlowest();

  const size_t elements = exchange.MixedElements();
  const size_t first = exchange.MixedRange().offset, end = first + elements;
  const bool is_part = terms.in_parts && elements < grid_.elements;
  if (is_part && first <= next_element_ && next_element_ < end) {
    next_element_ = end % grid_.elements;
  }
  covered_ = is_part && completed && covered_ + elements < grid_.elements ? covered_ + elements : 0;
}

void LinkFitter::FindSlowest() {
  slowest_.reset();
  for (const auto& [member, peer] : peers_) {
    if (!peer.encoding) continue;
    const double rate = peer.speed.thin() ? peer.speed.bytes_per_second() : 0;
    const double least = slowest_ ? slowest_->bytes_per_second : 0;
    const bool slower = rate > 0 ? least == 0 || rate < least
                                 : least == 0 && (!slowest_ || wire::IsDelta(*peer.encoding));
    if (slower) slowest_ = {*peer.encoding, rate};
  }
}

void LinkFitter::Forget(MemberId peer) {
  peers_.erase(peer);
  FindSlowest();
}

void LinkFitter::Clear() {
  peers_.clear();
  slowest_.reset();
  covered_ = 0;
}

}  // namespace grapevine::gossip
