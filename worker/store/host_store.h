#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "worker/store/parameter_store.h"

namespace grapevine::store {

// Parameters in host memory, with a lock for each chunk. No lock is held across the network and
// none covers more than a chunk, so neither side ever waits longer than a pass over 1 MiB.
//
// Thread-safe.
class HostStore final : public ParameterStore {
 public:
  HostStore(size_t elements, size_t chunk_elements);
  ~HostStore() override;

  bool prefers_whole_chunks() const override { return false; }  // smaller ones stay in the cache
  bool mixes_momentum() const override { return true; }
  void Read(std::span<float> out) const override;
  void Snapshot(uint32_t chunk, std::span<float> out) const override;
  void SnapshotMomentum(uint32_t chunk, std::span<float> out) const override;
  void Encode(const wire::Range& range, api::Encoding encoding,
              std::span<std::byte> out) const override;
  wire::MixResult Mix(const wire::Range& range, api::Encoding encoding,
                      std::span<const std::byte> own, wire::Pieces peer) override;
  void LoadWeights(uint32_t chunk, std::span<const float> values) override;
  void LoadMomentum(uint32_t chunk, std::span<const float> values) override;

  // Calls update(offset, weights, momentum) once per chunk, ascending, under its lock; offset is
  // that of the chunk's first element in the flat vector.
  using Update =
      std::function<void(size_t offset, std::span<float> weights, std::span<float> momentum)>;
  void Apply(const Update& update);
  // Like Apply, but for several chunks at once and in any order.
  void ApplyInParallel(const Update& update);
  void ApplyInParallel(std::span<const uint32_t> chunks, const Update& update);

  // The chunks that Mix has changed since the last call, in ascending order.
  std::vector<uint32_t> TakeMixedChunks();
  // The chunk with the element after the last one that was mixed; 0 after the end.
  uint32_t next_to_mix() const { return next_to_mix_; }

  // A prediction says how the weights will change soon. Only Encode adds it, to a range that asks
  // for it, so it never enters the sum of the models. This replaces all predictions: it calls
  // `predict` for the kPredictedChunks from the one that was last asked for, as ApplyInParallel
  // does. The other chunks have none, which bounds the memory.
  static constexpr uint32_t kPredictedChunks = 32;
  using Predict = std::function<void(size_t offset, std::span<float> prediction,
                                     std::span<const float> momentum)>;
  void SetPredictions(const Predict& predict);
  void ClearPredictions();
  // Whether a range has asked for a prediction since the last call.
  bool TakeAskedForPrediction() { return asked_.exchange(false); }

  // How many threads ApplyInParallel and exchanges may use, the calling one included. The default
  // is 1. It may change at any time.
  void SetThreads(int threads) { pool().SetThreads(threads); }

  // Time that Read and Apply have waited for locks since the start.
  Duration blocked() const;

 private:
  struct Chunk;

  std::vector<std::unique_ptr<Chunk>> chunks_;
  mutable std::atomic<int64_t> blocked_ns_ = 0;
  std::atomic<uint32_t> next_to_mix_ = 0;
  mutable std::atomic<bool> asked_ = false;
  mutable std::atomic<size_t> asked_chunk_ = 0;
};

}  // namespace grapevine::store
