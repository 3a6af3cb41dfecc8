#include "worker/store/delta_coder.h"

#include <algorithm>

#include "worker/store/scratch.h"
#include "worker/wire/delta.h"

namespace grapevine::store {

using api::Encoding;

DeltaCoder::DeltaCoder(ParameterStore& store, size_t trained, size_t chunk_elements)
    : store_(store),
      trained_(trained),
      grid_{.elements = store.elements(), .chunk_elements = chunk_elements},
      chunk_scales_(wire::DeltaBlocks(chunk_elements)) {}

void DeltaCoder::Allocate() {
  if (!scales_.empty()) return;
  scales_.assign(2 * chunk_scales_ * grid_.chunks(), wire::kFirstScale);
  known_.resize(scales_.size());
  movement_.emplace(store_);
  zeros_.resize(grid_.chunk_elements);
}

void DeltaCoder::RaiseUnknown(size_t first, size_t end) {
  std::optional<size_t> sample;
  uint8_t least = 0;
  for (size_t i = first; i < end; ++i) {
    if (known_[i] != 0) continue;
    const size_t element =
        i / chunk_scales_ * grid_.chunk_elements + i % chunk_scales_ * wire::kDeltaBlock;
    if (element >= std::min(trained_, grid_.elements)) return;
    if (sample != element / movement_->stride()) {
      sample = element / movement_->stride();
      least = wire::ScaleFor(movement_->Near(element));
    }
    scales_[i] = std::max(scales_[i], least);
  }
}

std::span<const uint8_t> DeltaCoder::ScalesOf(const wire::Part& part, size_t chunk_elements) {
  Allocate();
  const size_t each = wire::DeltaBlocks(chunk_elements);
  RaiseUnknown(part.first * each, part.end * each);
  return std::span(scales_).subspan(part.first * each, (part.end - part.first) * each);
}

void DeltaCoder::Agree(const wire::Part& part, size_t chunk_elements, wire::Pieces peer) {
  Allocate();
  const size_t each = wire::DeltaBlocks(chunk_elements);
  std::vector<std::byte> gathered((part.end - part.first) * each);
  wire::Gather(peer, gathered);
  uint8_t* own = &scales_[part.first * each];
  for (const std::byte scale : gathered) {
    *own = std::max(*own, std::to_integer<uint8_t>(scale));
    ++own;
  }
}

std::span<uint8_t> DeltaCoder::Scales(const wire::Range& range) {
  Allocate();
  const size_t chunk =
      range.offset / grid_.chunk_elements + (range.of_momentum ? grid_.chunks() : 0);
  const size_t block = range.offset % grid_.chunk_elements / wire::kDeltaBlock;
  return std::span(scales_).subspan(chunk * chunk_scales_ + block,
                                    wire::DeltaBlocks(wire::CodedIn(range, trained_)));
}

double DeltaCoder::Encode(const wire::Range& range, const wire::Header& header,
                          std::span<std::byte> out) {
  const std::span<uint8_t> scales = Scales(range);
  const auto values = Scratch<DeltaCoder>(range.elements);
  store_.Encode(range, Encoding::kFloat32, std::as_writable_bytes(values));
  const size_t coded = wire::CodedIn(range, trained_);
  const size_t code_bytes = wire::DeltaBytes(header.encoding, coded);
  const uint64_t seed =
      (header.exchange.active * 0x9e3779b97f4a7c15 + header.exchange.counter) * 0xd1342543de82ef95 +
      range.offset;
  double norm_sq =
      wire::EncodeDelta(header.encoding, values.first(coded), scales, seed, out.first(code_bytes));
  const auto statistics = values.subspan(coded);
  std::ranges::copy(std::as_bytes(statistics), out.subspan(code_bytes).begin());
  for (const double value : statistics) norm_sq += value * value;  // a mask may hold -1e38
  return norm_sq;
}

double DeltaCoder::Mix(const wire::Range& range, Encoding encoding, std::span<const std::byte> own,
                       std::span<const std::byte> peer) {
  const size_t coded = wire::CodedIn(range, trained_);
  const size_t code_bytes = wire::DeltaBytes(encoding, coded);
  const auto mix = [&](size_t first, std::span<const std::byte> from,
                       std::span<const std::byte> to) {
    if (from.empty()) return 0.0;
    const wire::Range part{range.offset + first, from.size() / sizeof(float), range.of_momentum};
    return store_.Mix(part, Encoding::kFloat32, from, {&to, 1}).distance_sq;
  };
  const std::span<uint8_t> scales = Scales(range);
  const auto difference = Scratch<DeltaCoder>(coded);
  const auto known = std::span(known_).subspan(scales.data() - scales_.data(), scales.size());
  std::vector<uint8_t> before;
  if (std::ranges::contains(known, 0)) before.assign(scales.begin(), scales.end());
  wire::DecodeDelta(encoding, own.first(code_bytes), peer.first(code_bytes), scales, difference);
  for (size_t i = 0; i < before.size(); ++i) {
    if (scales[i] < before[i] + wire::kMostScaleRise) known[i] = 1;
  }
  return mix(0, std::as_bytes(std::span(zeros_).first(coded)), std::as_bytes(difference)) +
         mix(coded, own.subspan(code_bytes), peer.subspan(code_bytes));
}

}  // namespace grapevine::store
