#pragma once

#include <cstdint>
#include <memory>

#include "base/mutex.h"
#include "worker/builtin/backend/cuda/exchange_kernels.h"
#include "worker/builtin/backend/cuda/memory.h"
#include "worker/store/parameter_store.h"

namespace grapevine::backend::cuda {

// Parameters in a GPU's memory. Steps and exchanges change the weights only by adding to them,
// element by element and atomically. So they need no lock and no order, and an exchange keeps the
// sum of two members' models. A snapshot may have a step in one element and not yet in the next.
//
// Thread-safe.
class DeviceStore final : public store::ParameterStore {
 public:
  // Memory after the weights that is the link maker's.
  static constexpr size_t kMarkFloats = 4;

  // `device` is only for the store; training uses another. Throws OutOfMemory.
  DeviceStore(std::unique_ptr<Device> device, size_t elements, size_t chunk_elements);

  void Read(std::span<float> out) const override;
  void Snapshot(uint32_t chunk, std::span<float> out) const override;
  void SnapshotMomentum(uint32_t chunk, std::span<float> out) const override;
  void Encode(const wire::Range& range, Encoding encoding, std::span<std::byte> out) const override;
  wire::MixResult Mix(const wire::Range& range, Encoding encoding, std::span<const std::byte> own,
                      wire::Pieces peer) override;
  void LoadWeights(uint32_t chunk, std::span<const float> values) override;
  void LoadMomentum(uint32_t chunk, std::span<const float> values) override;

  // In the GPU's memory. Others may only add to the weights.
  float* weights() const { return weights_.get(); }
  float* momentum() const { return momentum_.get(); }

 private:
  friend class DeviceLinkMaker;

  wire::MixResult TakeSums() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void CopyOut(const Buffer<float>& from, uint32_t chunk, std::span<float> out) const;
  void CopyIn(std::span<const float> values, uint32_t chunk, const Buffer<float>& to);

  const std::unique_ptr<Device> device_ ABSL_PT_GUARDED_BY(mutex_);
  mutable Mutex mutex_;
  const Buffer<float> weights_, momentum_;
  // One chunk, as encoded by each of two members.
  const size_t encoded_bytes_;
  const PinnedBuffer<std::byte> encoded_;
  const Buffer<std::byte> encoded_on_gpu_;
  const Buffer<float> snapshot_, scratch_;
  const PinnedBuffer<MixSums> sums_;
  const Buffer<MixSums> sums_on_gpu_;
};

}  // namespace grapevine::backend::cuda
