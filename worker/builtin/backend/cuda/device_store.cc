#include "worker/builtin/backend/cuda/device_store.h"

#include <algorithm>
#include <cstring>
#include <utility>
#include <vector>

#include "base/check.h"
#include "worker/builtin/backend/cuda/operations.h"

namespace grapevine::backend::cuda {
namespace {

constexpr size_t kAlignment = 256;
// CUDA shares memory with other processes in units of 2 MiB. A smaller allocation may lie in the
// middle of a unit, but the others only see the unit's beginning.
constexpr size_t kSharedFloats = (size_t{2} << 20) / sizeof(float);

size_t RoundedUp(size_t size, size_t unit) { return (size + unit - 1) / unit * unit; }

size_t EncodedBytes(size_t elements) {
  const size_t longest = std::max(wire::PayloadBytes(Encoding::kFloat32, elements),
                                  wire::PayloadBytes(Encoding::kInt8, elements));
  return RoundedUp(longest, kAlignment);
}

}  // namespace

DeviceStore::DeviceStore(std::unique_ptr<Device> device, size_t elements, size_t chunk_elements)
    : ParameterStore(elements, chunk_elements),
      device_(std::move(device)),
      weights_(RoundedUp(elements + kMarkFloats, kSharedFloats), *device_),
      momentum_(elements, *device_),
      encoded_bytes_(EncodedBytes(chunk_elements)),
      encoded_(2 * encoded_bytes_, *device_),
      encoded_on_gpu_(2 * encoded_bytes_, *device_),
      snapshot_(chunk_elements, *device_),
      scratch_(ExchangeScratch(chunk_elements), *device_),
      sums_(1, *device_),
      sums_on_gpu_(1, *device_) {
  device_->GoFirst();
  const std::vector<float> zeros(chunk_elements);
  for (uint32_t chunk = 0; chunk < chunks(); ++chunk) {
    LoadWeights(chunk, std::span(zeros).first(ChunkElements(chunk)));
    LoadMomentum(chunk, std::span(zeros).first(ChunkElements(chunk)));
  }
}

void DeviceStore::Read(std::span<float> out) const {
  GRAPEVINE_CHECK(out.size() == elements());
  for (uint32_t chunk = 0; chunk < chunks(); ++chunk) {
    Snapshot(chunk, out.subspan(ChunkOffset(chunk), ChunkElements(chunk)));
  }
}

void DeviceStore::Snapshot(uint32_t chunk, std::span<float> out) const {
  CopyOut(weights_, chunk, out);
}

void DeviceStore::SnapshotMomentum(uint32_t chunk, std::span<float> out) const {
  CopyOut(momentum_, chunk, out);
}

void DeviceStore::Encode(const wire::Range& range, Encoding encoding,
                         std::span<std::byte> out) const {
  const size_t size = range.elements;
  GRAPEVINE_CHECK(out.size() == wire::PayloadBytes(encoding, size));
  MutexLock lock(mutex_);
  const float* const weights = weights_.get() + range.offset;
  if (encoding == Encoding::kFloat32) {
    device_->Copy(weights, encoded_.get(), out.size());
  } else {
    device_->Copy(weights, snapshot_.get(), size * sizeof(float));
    EncodeChunk(device_->stream(), encoding, snapshot_.get(), size, scratch_.get(),
                encoded_on_gpu_.get());
    device_->Copy(encoded_on_gpu_.get(), encoded_.get(), out.size());
  }
  device_->Wait();
  std::memcpy(out.data(), encoded_.get(), out.size());
}

wire::MixResult DeviceStore::Mix(const wire::Range& range, Encoding encoding,
                                 std::span<const std::byte> own, wire::Pieces peer) {
  GRAPEVINE_CHECK(own.size() == wire::PayloadBytes(encoding, range.elements));
  MutexLock lock(mutex_);
  std::memcpy(encoded_.get(), own.data(), own.size());
  wire::Gather(peer, {encoded_.get() + encoded_bytes_, own.size()});
  device_->Copy(encoded_.get(), encoded_on_gpu_.get(), encoded_bytes_ + own.size());
  MixChunk(device_->stream(), encoding, encoded_on_gpu_.get(),
           encoded_on_gpu_.get() + encoded_bytes_, range.elements, scratch_.get(),
           weights_.get() + range.offset, sums_on_gpu_.get());
  return TakeSums();
}

wire::MixResult DeviceStore::TakeSums() {
  device_->Copy(sums_on_gpu_.get(), sums_.get(), sizeof(MixSums));
  device_->Wait();
  return {.distance_sq = sums_.get()->distance_sq, .norm_sq = sums_.get()->norm_sq};
}

void DeviceStore::LoadWeights(uint32_t chunk, std::span<const float> values) {
  CopyIn(values, chunk, weights_);
}

void DeviceStore::LoadMomentum(uint32_t chunk, std::span<const float> values) {
  CopyIn(values, chunk, momentum_);
}

void DeviceStore::CopyOut(const Buffer<float>& from, uint32_t chunk, std::span<float> out) const {
  GRAPEVINE_CHECK(out.size() == ChunkElements(chunk));
  MutexLock lock(mutex_);
  device_->Copy(from.get() + ChunkOffset(chunk), out.data(), out.size_bytes());
  device_->Wait();
}

void DeviceStore::CopyIn(std::span<const float> values, uint32_t chunk, const Buffer<float>& to) {
  GRAPEVINE_CHECK(values.size() == ChunkElements(chunk));
  MutexLock lock(mutex_);
  device_->Copy(values.data(), to.get() + ChunkOffset(chunk), values.size_bytes());
  device_->Wait();
}

}  // namespace grapevine::backend::cuda
