#include "worker/script/script_store.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "base/check.h"
#include "base/mutex.h"
#include "worker/script/extrapolation.h"
#include "worker/store/scratch.h"

namespace grapevine::script {
namespace {

// Places at which an update is sampled: in the model, at least in a chunk, and the elements at
// each.
constexpr size_t kSamplePlaces = 1024, kLeastSamplePlaces = 32, kSampleRun = 8;
// Covers the pause in which a member waits for its next partner.
constexpr int kUpdatesAfterAsked = 32;

// Gives the whole pages in it back to the system.
void FreePages(std::span<std::byte> bytes, int advice) {
  const auto page = static_cast<size_t>(getpagesize());
  const size_t before = -reinterpret_cast<uintptr_t>(bytes.data()) % page;
  if (bytes.size() > before) madvise(&bytes[before], (bytes.size() - before) / page * page, advice);
}

void Free(auto... arrays) { (FreePages(std::as_writable_bytes(arrays), MADV_DONTNEED), ...); }

// Zeros that take memory only where they are used.
template <typename T>
class SparseArray {
 public:
  explicit SparseArray(size_t size)
      : bytes_(std::max<size_t>(size, 1) * sizeof(T)),
        memory_(mmap(nullptr, bytes_, PROT_READ | PROT_WRITE,
                     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0)) {
    GRAPEVINE_CHECK(memory_ != MAP_FAILED);
    madvise(memory_, bytes_, MADV_HUGEPAGE);
  }
  ~SparseArray() { munmap(memory_, bytes_); }
  SparseArray(const SparseArray&) = delete;
  SparseArray& operator=(const SparseArray&) = delete;

  std::span<T> At(size_t first, size_t count) const {
    return {static_cast<T*>(memory_) + first, count};
  }

 private:
  const size_t bytes_;
  void* const memory_;
};

std::span<float> Scratch(size_t elements) { return store::Scratch<ScriptStore>(elements); }

wire::Range WholeBlocks(const wire::Range& range) {
  const size_t first = range.offset / kCodeBlock * kCodeBlock;
  return {first,
          (range.offset + range.elements - first + kCodeBlock - 1) / kCodeBlock * kCodeBlock};
}

}  // namespace

// The mutex guards the other fields, and the chunk's part of the arrays.
struct ScriptStore::Chunk {
  Mutex mutex;
  bool rounded = false;
  bool ended = false;  // see End
  std::atomic<bool> mixed = false;
  int64_t added_at = 0;  // the script's steps at its last update
  Extrapolation extrapolation;
};

struct ScriptStore::Arrays {
  SparseArray<float> weights, base;
  SparseArray<int16_t> updates, base_codes, offsets;
  SparseArray<uint8_t> exponents;
};

ScriptStore::ScriptStore(std::span<float> buffer, size_t chunk_elements, size_t trained,
                         size_t coded)
    : ParameterStore(buffer.size(), chunk_elements),
      buffer_(buffer),
      trained_(trained),
      coded_(coded),
      arrays_(new Arrays{SparseArray<float>(elements()), SparseArray<float>(elements()),
                         SparseArray<int16_t>(elements()), SparseArray<int16_t>(coded),
                         SparseArray<int16_t>(coded), SparseArray<uint8_t>(coded / kCodeBlock)}),
      chunks_(std::make_unique<Chunk[]>(chunks())) {}

ScriptStore::~ScriptStore() = default;

ExactWeights ScriptStore::Exact(const wire::Range& range) const {
  const size_t trained = std::min(range.elements, trained_ - std::min(trained_, range.offset));
  const std::span<float> weights = arrays_->weights.At(range.offset, range.elements);
  return {.weights = weights,
          .base = IsCoded(range.offset) ? weights : arrays_->base.At(range.offset, range.elements),
          .updates = arrays_->updates.At(range.offset, trained)};
}

// As Exact, but the base of a coded chunk is a copy in Scratch. REQUIRES: the chunk's lock.
ExactWeights ScriptStore::WithBase(uint32_t chunk) const {
  const wire::Range range = grid().RangeOf(chunk);
  ExactWeights floats = Exact(range);
  if (!IsCoded(range.offset)) return floats;
  floats.base = Scratch(range.elements);
  chunks_[chunk].rounded ? ReadBase(Rounded(range), floats.base)
                         : void(std::ranges::copy(floats.weights, floats.base.begin()));
  return floats;
}

RoundedWeights ScriptStore::Rounded(const wire::Range& range) const {
  return {
      .base = arrays_->base_codes.At(range.offset, range.elements),
      .offsets = arrays_->offsets.At(range.offset, range.elements),
      .updates = arrays_->updates.At(range.offset, range.elements),
      .exponents = arrays_->exponents.At(range.offset / kCodeBlock, range.elements / kCodeBlock)};
}

Codes ScriptStore::CodesInBuffer(uint32_t chunk) const {
  auto* const codes = reinterpret_cast<int16_t*>(buffer_.data());
  auto* const exponents = reinterpret_cast<uint8_t*>(codes + coded_);
  return {{codes + ChunkOffset(chunk), ChunkElements(chunk)},
          {exponents + ChunkOffset(chunk) / kCodeBlock, ChunkElements(chunk) / kCodeBlock}};
}

std::span<float> ScriptStore::FloatsInBuffer(uint32_t chunk) const {
  return buffer_.subspan(ChunkOffset(chunk), ChunkElements(chunk));
}

// REQUIRES: the chunk's lock.
void ScriptStore::SetForm(uint32_t chunk, bool rounded) {
  rounded &= IsCoded(ChunkOffset(chunk));
  if (std::exchange(chunks_[chunk].rounded, rounded) == rounded) return;
  const std::span<float> floats = Exact(grid().RangeOf(chunk)).weights;
  const RoundedWeights codes = Rounded(grid().RangeOf(chunk));
  chunks_[chunk].extrapolation.Reset(0);
  if (rounded) {
    Round(floats, codes);
    Free(floats);
  } else {
    ReadPredicted(codes, 0, floats);
    Free(codes.base, codes.offsets, codes.updates);
  }
}

void ScriptStore::ForEach(const Chunks& chunks, const std::function<void(Chunk&, uint32_t)>& body) {
  pool().ParallelFor(std::ssize(chunks), [&](int64_t i) {
    Chunk& chunk = chunks_[chunks[i]];
    MutexLock lock(chunk.mutex);
    body(chunk, chunks[i]);
  });
}

void ScriptStore::SnapshotMomentum(uint32_t, std::span<float> out) const {
  std::ranges::fill(out, 0.0f);
}

void ScriptStore::Encode(const wire::Range& range, api::Encoding encoding,
                         std::span<std::byte> out) const {
  if (range.predicted) predicted_updates_ = kUpdatesAfterAsked;
  Chunk& chunk = chunks_[range.offset / grid().chunk_elements];
  MutexLock lock(chunk.mutex);
  const float prediction = range.predicted ? chunk.extrapolation.prediction() : 0;
  const wire::Range read = chunk.rounded ? WholeBlocks(range) : range;
  const bool directly = encoding == api::Encoding::kFloat32 && read.elements == range.elements;
  const std::span<float> values =
      directly ? std::span(reinterpret_cast<float*>(out.data()), range.elements)
               : Scratch(read.elements);
  chunk.rounded ? ReadPredicted(Rounded(read), prediction, values)
                : ReadPredicted(Exact(read), prediction, values);
  if (!directly) {
    wire::Encode(encoding, values.subspan(range.offset - read.offset, range.elements), out);
  }
}

wire::MixResult ScriptStore::Mix(const wire::Range& range, api::Encoding encoding,
                                 std::span<const std::byte> own, wire::Pieces peer) {
  Chunk& chunk = chunks_[range.offset / grid().chunk_elements];
  MutexLock lock(chunk.mutex);
  chunk.mixed = true;
  SetForm(range.offset / grid().chunk_elements, /*rounded=*/!chunk.ended);
  if (!chunk.rounded) return wire::MixInto(Exact(range).weights, encoding, own, peer);
  const wire::Range blocks = WholeBlocks(range);
  if (encoding == api::Encoding::kFloat32 && peer.size() == 1 &&
      blocks.elements == range.elements) {
    GRAPEVINE_CHECK(own.size() == range.elements * sizeof(float) && peer[0].size() == own.size());
    return MixInto(Rounded(range), own.data(), peer[0].data());
  }
  const std::span<float> changes = Scratch(blocks.elements);
  std::ranges::fill(changes, 0.0f);
  const wire::MixResult sums = wire::MixInto(
      changes.subspan(range.offset - blocks.offset, range.elements), encoding, own, peer);
  AddChanges(Rounded(blocks), changes);
  return sums;
}

void ScriptStore::LoadWeights(uint32_t chunk, std::span<const float> values) {
  GRAPEVINE_CHECK(values.size() == ChunkElements(chunk));
  MutexLock lock(chunks_[chunk].mutex);
  SetForm(chunk, /*rounded=*/false);
  std::ranges::copy(values, Exact(grid().RangeOf(chunk)).weights.begin());
}

UpdateNorms ScriptStore::MeasureUpdate(const Update& update) {
  if (std::exchange(buffer_has_floats_, !update.rounded) && update.rounded) {
    const auto unused = std::as_writable_bytes(buffer_.first(coded_));
    FreePages(unused.subspan(coded_ * sizeof(int16_t) + coded_ / kCodeBlock), MADV_REMOVE);
  }
  std::vector<UpdateNorms> sums(chunks());
  ForEach(update.chunks, [&](const Chunk& chunk, uint32_t c) {
    if (update.rounded) SetForm(c, /*rounded=*/true);
    sums[c] = chunk.rounded && update.rounded
                  ? script::MeasureUpdate(Rounded(grid().RangeOf(c)), CodesInBuffer(c))
                  : script::MeasureUpdate(WithBase(c), FloatsInBuffer(c));
  });
  UpdateNorms total;
  for (const UpdateNorms& each : sums) {
    total.update += each.update;
    total.weights += each.weights;
  }
  return {.update = std::sqrt(total.update), .weights = std::sqrt(total.weights)};
}

// REQUIRES: the chunk's lock.
std::vector<float> ScriptStore::SampleUpdates(uint32_t chunk) const {
  const wire::Range range = grid().RangeOf(chunk);
  const ExactWeights floats = Exact(range);
  const RoundedWeights codes = chunks_[chunk].rounded ? Rounded(range) : RoundedWeights();
  const size_t places = std::max(kLeastSamplePlaces, kSamplePlaces / chunks());
  const size_t size = floats.updates.size(), stride = std::max(size / places, kSampleRun) | 1;
  std::vector<float> sample;
  for (size_t first = 0; first < size; first += stride) {
    for (size_t i = first; i < std::min(size, first + kSampleRun); ++i) {
      sample.push_back(chunks_[chunk].rounded ? UpdateAt(codes, i) : UpdateAt(floats, i));
    }
  }
  return sample;
}

void ScriptStore::AddUpdate(const Update& update) {
  steps_ += update.steps;
  const bool predicts = predicted_updates_ > 0 && update.goes_on && update.exchange_steps > 1;
  if (predicts) --predicted_updates_;
  ForEach(update.chunks, [&](Chunk& chunk, uint32_t c) {
    if (update.rounded) SetForm(c, /*rounded=*/true);
    const std::vector<float> before = predicts ? SampleUpdates(c) : std::vector<float>();
    if (chunk.rounded && update.rounded) {
      chunk.ended = false;
      script::AddUpdate(Rounded(grid().RangeOf(c)), CodesInBuffer(c));
    } else {
      ExactWeights own = WithBase(c);
      SetForm(c, /*rounded=*/false);
      chunk.ended = true;
      if (!update.goes_on) own.updates = {};  // which then take no memory
      script::AddUpdate(own, FloatsInBuffer(c));
    }
    const int64_t steps = steps_ - std::exchange(chunk.added_at, steps_);
    chunk.extrapolation.Reset(update.goes_on ? steps : 0, update.chunks.size() < chunks());
    if (predicts) chunk.extrapolation.Predict(before, SampleUpdates(c), update.exchange_steps);
  });
}

void ScriptStore::WriteChanges(const Chunks& chunks, std::optional<float> lookahead_steps) {
  ForEach(chunks, [&](Chunk& chunk, uint32_t c) {
    SetForm(c, /*rounded=*/true);
    const bool mixed = chunk.mixed.exchange(false);
    const float lookahead =
        lookahead_steps ? chunk.extrapolation.Lookahead(mixed ? *lookahead_steps : 0) : 0;
    chunk.rounded ? script::WriteChanges(Rounded(grid().RangeOf(c)), lookahead, CodesInBuffer(c))
                  : script::WriteChanges(Exact(grid().RangeOf(c)), lookahead, FloatsInBuffer(c));
  });
}

void ScriptStore::ForgetUpdates() {
  ForEach(AllChunks(), [this](Chunk& chunk, uint32_t c) {
    chunk.extrapolation.Reset(0);
    Free(Exact(grid().RangeOf(c)).updates);
  });
}

void ScriptStore::End() {
  ForEach(AllChunks(), [](Chunk& chunk, uint32_t) { chunk.ended = true; });
}

void ScriptStore::WriteWeights() {
  buffer_has_floats_ = true;
  ForEach(AllChunks(), [&](Chunk& chunk, uint32_t c) {
    SetForm(c, /*rounded=*/false);
    const ExactWeights own = Exact(grid().RangeOf(c));
    std::ranges::copy(own.weights, FloatsInBuffer(c).begin());
    if (!IsCoded(ChunkOffset(c))) std::ranges::copy(own.weights, own.base.begin());
    chunk.mixed = false;
    chunk.added_at = steps_;
    chunk.extrapolation.Reset(0);
  });
}

Chunks ScriptStore::AllChunks() const {
  Chunks all(chunks());
  std::iota(all.begin(), all.end(), 0u);
  return all;
}

Chunks ScriptStore::MixedChunks() const {
  Chunks mixed = AllChunks();
  std::erase_if(mixed, [this](uint32_t chunk) { return !chunks_[chunk].mixed; });
  return mixed;
}

}  // namespace grapevine::script
