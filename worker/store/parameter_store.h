#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <span>

#include "base/check.h"
#include "base/thread_pool.h"
#include "worker/wire/average.h"
#include "worker/wire/chunk_grid.h"

namespace grapevine::store {

// The one object that the trainer and the gossip thread share: the flat vector of weights and
// normalisation statistics, and beside it the momentum, both cut into chunks. They are kept where
// the job is computed: in host memory (HostStore, script::ScriptStore) or on a GPU. Exchanges
// access them a chunk at a time, and never wait for a training step.
//
// Thread-safe.
class ParameterStore {
 public:
  virtual ~ParameterStore() = default;
  ParameterStore(const ParameterStore&) = delete;
  ParameterStore& operator=(const ParameterStore&) = delete;

  const wire::ChunkGrid& grid() const { return grid_; }
  size_t elements() const { return grid_.elements; }
  uint32_t chunks() const { return grid_.chunks(); }
  size_t ChunkOffset(uint32_t chunk) const { return grid_.OffsetOf(chunk); }
  size_t ChunkElements(uint32_t chunk) const { return grid_.ElementsOf(chunk); }

  // Whether a chunk is cheaper to encode and to mix at once than in several pieces.
  virtual bool prefers_whole_chunks() const { return true; }
  // Whether Encode and Mix take ranges of the momentum.
  virtual bool mixes_momentum() const { return false; }

  // For work on several chunks at once. It has one thread until it is given more.
  ThreadPool& pool() { return pool_; }

  // Copies all weights, chunk by chunk.
  virtual void Read(std::span<float> out) const {
    GRAPEVINE_CHECK(out.size() == elements());
    for (uint32_t chunk = 0; chunk < chunks(); ++chunk) {
      Snapshot(chunk, out.subspan(ChunkOffset(chunk), ChunkElements(chunk)));
    }
  }

  // Copies one chunk of the weights, or of the momentum.
  virtual void Snapshot(uint32_t chunk, std::span<float> out) const {
    Encode(grid_.RangeOf(chunk), api::Encoding::kFloat32, std::as_writable_bytes(out));
  }
  virtual void SnapshotMomentum(uint32_t chunk, std::span<float> out) const = 0;

  // Encodes a consistent snapshot of a range in one chunk, see wire::Encode.
  virtual void Encode(const wire::Range& range, api::Encoding encoding,
                      std::span<std::byte> out) const = 0;

  // Mixes into a range in one chunk, see wire::MixInto. Whatever else is added to it meanwhile is
  // kept. The momentum adds nothing to the sums of the result, unless it is not finite.
  virtual wire::MixResult Mix(const wire::Range& range, api::Encoding encoding,
                              std::span<const std::byte> own, wire::Pieces peer) = 0;

  // Overwrites all weights, chunk by chunk. REQUIRES: as many as there are elements.
  void Load(std::span<const float> weights) {
    for (uint32_t chunk = 0; chunk < chunks(); ++chunk) {
      LoadWeights(chunk, weights.subspan(ChunkOffset(chunk), ChunkElements(chunk)));
    }
  }

  // Overwrites one chunk: a joiner's copy, a checkpoint, the seed.
  virtual void LoadWeights(uint32_t chunk, std::span<const float> values) = 0;
  virtual void LoadMomentum(uint32_t chunk, std::span<const float> values) = 0;

  // Counts one exchange as mixed in, for staleness. Called once per exchange, after its last Mix.
  void CountExchange() { mixes_.fetch_add(1); }
  uint64_t mixes() const { return mixes_.load(); }

 protected:
  // `elements` f32 in chunks of `chunk_elements` (the last one shorter); all zero.
  // REQUIRES: both > 0.
  ParameterStore(size_t elements, size_t chunk_elements)
      : grid_{.elements = elements, .chunk_elements = chunk_elements} {}

 private:
  const wire::ChunkGrid grid_;
  std::atomic<uint64_t> mixes_ = 0;
  ThreadPool pool_;
};

}  // namespace grapevine::store
