#include "worker/driver/chunk_mixer.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "worker/gossip/exchange.h"
#include "worker/wire/delta.h"

namespace grapevine::gossip {
namespace {

// Snapshots for exchanges that may exist at once: those of the exchange under way, and those still
// queued for peers that do not read.
constexpr size_t kMaxSnapshots = 64;
// The same for small chunks: twice as many as a window has in Int8, with a byte for each element.
constexpr size_t kMaxSmallSnapshots = 2 * Exchange::kMostBytes / Exchange::kSmallChunk;
static_assert(2 * Exchange::kMostBytes / wire::kChunkElements <= kMaxSnapshots);

// One thread takes this many small chunks in a row, which share a lock of the store.
constexpr size_t kChunksPerTask = wire::kChunkElements / Exchange::kSmallChunk;
// Two batches and two windows in parts fit into the small snapshots.
constexpr size_t kMostInBatch = kMaxSmallSnapshots / 4;

// No encoding is longer than Float32 and one block of codes.
size_t BlockBytes(size_t elements) {
  return wire::PayloadBytes(Encoding::kFloat32, elements) + wire::DeltaBytes(Encoding::kDelta4, 1);
}

transport::Payload CopyOf(std::span<const std::byte> bytes) {
  auto copy = std::make_shared<std::vector<std::byte>>(bytes.begin(), bytes.end());
  return {.pieces = {*copy}, .owner = copy};
}

}  // namespace

ChunkMixer::ChunkMixer(store::ParameterStore& store, size_t trained)
    : store_(store),
      trained_(trained),
      coder_(store, trained, Exchange::PartGrid(store.grid()).chunk_elements),
      snapshots_(BlockBytes(store.grid().chunk_elements), kMaxSnapshots),
      small_snapshots_(BlockBytes(Exchange::kSmallChunk), kMaxSmallSnapshots) {}

transport::Frame ChunkMixer::FrameOf(const Effect& effect) {
  transport::Frame frame{.header = effect.header, .payload = {}};
  if (effect.header.kind == Kind::kScales) {
    frame.payload = CopyOf(std::as_bytes(coder_.ScalesOf(effect.part, effect.range.elements)));
    frame.header.crc32c = wire::ChecksumOf(frame.payload.pieces);
  } else if (effect.header.payload_bytes > 0) {
    frame.payload =
        CopyOf(effect.header.kind == Kind::kOffer ? std::as_bytes(std::span(&effect.part, 1))
                                                  : std::as_bytes(std::span(&effect.sums, 1)));
  }
  return frame;
}

size_t ChunkMixer::BatchSize(const Effect& effect) {
  if (!wire::IsDelta(effect.header.encoding) || effect.range.elements > Exchange::kSmallChunk) {
    return 1;
  }
  const auto threads = static_cast<size_t>(store_.pool().threads());
  if (threads == 1) return 1;
  return std::min<size_t>({effect.batch, 4 * kChunksPerTask * threads, kMostInBatch});
}

void ChunkMixer::ForEachInParallel(size_t chunks, const std::function<void(size_t)>& body) {
  if (chunks == 1) return body(0);
  const size_t tasks = (chunks + kChunksPerTask - 1) / kChunksPerTask;
  store_.pool().ParallelFor(static_cast<int64_t>(tasks), [&](int64_t task) {
    const size_t first = static_cast<size_t>(task) * kChunksPerTask;
    for (size_t i = first; i < std::min(chunks, first + kChunksPerTask); ++i) body(i);
  });
}

void ChunkMixer::EncodeBatch(const Effect& effect) {
  const Header& header = effect.header;
  const bool small = effect.range.elements <= Exchange::kSmallChunk;
  wire::Range range = effect.range;
  for (size_t left = BatchSize(effect); left > 0; --left) {
    auto block = (small ? small_snapshots_ : snapshots_).Take();
    if (!block) break;
    const auto bytes = block->bytes.first(wire::RangeBytes(header.encoding, range, trained_));
    unsent_.push_back({.block = std::move(block), .range = range, .bytes = bytes});
    range.offset += range.elements;
    range.elements = std::min(range.elements, store_.elements() - range.offset);
  }
  ForEachInParallel(unsent_.size(), [this, &header](size_t i) {
    Kept& kept = unsent_[i];
    if (wire::IsDelta(header.encoding)) {
      kept.norm_sq = coder_.Encode(kept.range, header, kept.bytes);
    } else {
      store_.Encode(kept.range, header.encoding, kept.bytes);
    }
    kept.crc32c = wire::Crc32c(kept.bytes);
  });
}

std::optional<transport::Frame> ChunkMixer::Snapshot(const Effect& effect) {
  if (unsent_.empty()) EncodeBatch(effect);
  if (unsent_.empty() || !std::isfinite(unsent_.front().norm_sq)) return std::nullopt;
  const Kept& kept = kept_.emplace_back(std::move(unsent_.front()));
  unsent_.pop_front();
  Header header = effect.header;
  header.crc32c = kept.crc32c;
  return transport::Frame{.header = header,
                          .payload = {.pieces = {kept.bytes}, .owner = kept.block}};
}

MixResult ChunkMixer::MixBatch() {
  ForEachInParallel(unmixed_.size(), [this](size_t i) {
    Unmixed& chunk = unmixed_[i];
    chunk.distance_sq = coder_.Mix(chunk.own.range, chunk.encoding, chunk.own.bytes, chunk.peer);
  });
  MixResult sums;
  for (const Unmixed& chunk : unmixed_) {
    sums.distance_sq += chunk.distance_sq;
    if (!chunk.own.range.of_momentum) sums.norm_sq += chunk.own.norm_sq;
  }
  unmixed_.clear();
  return sums;
}

std::optional<MixResult> ChunkMixer::Mix(const Effect& effect, wire::Pieces arrived) {
  const Header& header = effect.header;
  if (wire::ChecksumOf(arrived) != header.crc32c) return std::nullopt;
  MixResult mixed;
  if (effect.kind == Effect::Kind::kTakeScales) {
    coder_.Agree(effect.part, effect.range.elements, arrived);
    return mixed;
  }
  Kept own = std::move(kept_.front());
  kept_.pop_front();
  if (wire::IsDelta(header.encoding)) {
    std::vector<std::byte> peer(own.bytes.size());
    wire::Gather(arrived, peer);
    unmixed_.push_back(
        {.own = std::move(own), .encoding = header.encoding, .peer = std::move(peer)});
    if (unmixed_.size() >= BatchSize(effect)) mixed = MixBatch();
  } else {
    mixed = store_.Mix(effect.range, header.encoding, own.bytes, arrived);
  }
  if (std::isnan(mixed.distance_sq)) return std::nullopt;
  return mixed;
}

void ChunkMixer::LetGo() {
  MixBatch();
  unsent_.clear();
  kept_.clear();
}

void ChunkMixer::Count(size_t elements) {
  uncounted_ += elements;
  if (uncounted_ < store_.elements()) return;
  uncounted_ -= store_.elements();
  store_.CountExchange();
}

}  // namespace grapevine::gossip
