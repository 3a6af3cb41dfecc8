#include "worker/store/host_store.h"

#include <algorithm>
#include <cmath>
#include <new>

#include "base/check.h"

namespace grapevine::store {
namespace {

// The size of a cache line and of the widest vector register.
constexpr std::align_val_t kAlignment{64};

struct AlignedDelete {
  void operator()(float* values) const { ::operator delete[](values, kAlignment); }
};
using AlignedFloats = std::unique_ptr<float[], AlignedDelete>;

AlignedFloats Zeros(size_t elements) {
  auto* values = static_cast<float*>(::operator new[](elements * sizeof(float), kAlignment));
  // Writing allocates every page now, so that no training step pays for it.
  std::fill_n(values, elements, 0.0f);
  return AlignedFloats(values);
}

}  // namespace

struct HostStore::Chunk {
  explicit Chunk(size_t elements)
      : elements(elements), weights_memory(Zeros(elements)), momentum_memory(Zeros(elements)) {}

  std::span<float> weights() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    return {weights_memory.get(), elements};
  }
  std::span<float> momentum() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    return {momentum_memory.get(), elements};
  }
  // `size`: the elements of a full chunk.
  std::span<float> Part(const wire::Range& range, size_t size)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    return (range.of_momentum ? momentum() : weights())
        .subspan(range.offset % size, range.elements);
  }

  Mutex mutex;
  const size_t elements;
  const AlignedFloats weights_memory ABSL_GUARDED_BY(mutex);
  const AlignedFloats momentum_memory ABSL_GUARDED_BY(mutex);
};

namespace {

// A lock for the trainer, which adds the time that it waits to `blocked_ns`. Reads no clock if the
// mutex is free.
class ABSL_SCOPED_LOCKABLE TimedLock {
 public:
  TimedLock(Mutex& mutex, std::atomic<int64_t>& blocked_ns) ABSL_EXCLUSIVE_LOCK_FUNCTION(mutex)
      : mutex_(mutex) {
    if (mutex_.TryLock()) return;
    const auto begin = std::chrono::steady_clock::now();
    mutex_.Lock();
    const Duration waited = std::chrono::steady_clock::now() - begin;
    blocked_ns.fetch_add(waited.count(), std::memory_order_relaxed);
  }
  ~TimedLock() ABSL_UNLOCK_FUNCTION() { mutex_.Unlock(); }
  TimedLock(const TimedLock&) = delete;
  TimedLock& operator=(const TimedLock&) = delete;

 private:
  Mutex& mutex_;
};

}  // namespace

HostStore::HostStore(size_t elements, size_t chunk_elements)
    : ParameterStore(elements, chunk_elements) {
  GRAPEVINE_CHECK(elements > 0 && chunk_elements > 0);
  for (uint32_t chunk = 0; chunk < chunks(); ++chunk) {
    chunks_.push_back(std::make_unique<Chunk>(ChunkElements(chunk)));
  }
}

HostStore::~HostStore() = default;

void HostStore::Read(std::span<float> out) const {
  GRAPEVINE_CHECK(out.size() == elements());
  for (uint32_t c = 0; c < chunks(); ++c) {
    Chunk& chunk = *chunks_[c];
    TimedLock lock(chunk.mutex, blocked_ns_);
    std::ranges::copy(chunk.weights(), out.begin() + static_cast<ptrdiff_t>(ChunkOffset(c)));
  }
}

void HostStore::Apply(const Update& update) {
  for (uint32_t c = 0; c < chunks(); ++c) {
    Chunk& chunk = *chunks_[c];
    TimedLock lock(chunk.mutex, blocked_ns_);
    update(ChunkOffset(c), chunk.weights(), chunk.momentum());
  }
}

void HostStore::SnapshotMomentum(uint32_t chunk, std::span<float> out) const {
  Chunk& from = *chunks_[chunk];
  GRAPEVINE_CHECK(out.size() == from.elements);
  MutexLock lock(from.mutex);
  std::ranges::copy(from.momentum(), out.begin());
}

void HostStore::Encode(const wire::Range& range, api::Encoding encoding,
                       std::span<std::byte> out) const {
  const size_t size = grid().chunk_elements;
  Chunk& from = *chunks_[range.offset / size];
  MutexLock lock(from.mutex);
  wire::Encode(encoding, from.Part(range, size), out);
}

wire::MixResult HostStore::Mix(const wire::Range& range, api::Encoding encoding,
                               std::span<const std::byte> own, wire::Pieces peer) {
  const size_t size = grid().chunk_elements;
  Chunk& into = *chunks_[range.offset / size];
  MutexLock lock(into.mutex);
  const wire::MixResult sums = wire::MixInto(into.Part(range, size), encoding, own, peer);
  return range.of_momentum && !std::isnan(sums.distance_sq) ? wire::MixResult() : sums;
}

void HostStore::LoadWeights(uint32_t chunk, std::span<const float> values) {
  Chunk& into = *chunks_[chunk];
  GRAPEVINE_CHECK(values.size() == into.elements);
  MutexLock lock(into.mutex);
  std::ranges::copy(values, into.weights().begin());
}

void HostStore::LoadMomentum(uint32_t chunk, std::span<const float> values) {
  Chunk& into = *chunks_[chunk];
  GRAPEVINE_CHECK(values.size() == into.elements);
  MutexLock lock(into.mutex);
  std::ranges::copy(values, into.momentum().begin());
}

Duration HostStore::blocked() const {
  return Duration(blocked_ns_.load(std::memory_order_relaxed));
}

}  // namespace grapevine::store
