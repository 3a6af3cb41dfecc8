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

  // Time that Read and Apply have waited for locks since the start.
  Duration blocked() const;

 private:
  struct Chunk;

  std::vector<std::unique_ptr<Chunk>> chunks_;
  mutable std::atomic<int64_t> blocked_ns_ = 0;
};

}  // namespace grapevine::store
