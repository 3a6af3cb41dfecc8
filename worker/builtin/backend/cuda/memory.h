#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <span>
#include <utility>
#include <vector>

#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/cuda/device.h"
#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/gradients.h"

namespace grapevine::backend::cuda {

// Uninitialised elements in a GPU's memory; empty by default and after a move.
// Thread-compatible.
template <typename T>
class Buffer {
 public:
  Buffer() = default;
  Buffer(size_t size, Device& device)
      : device_(&device), memory_(device.Allocate(size * sizeof(T))), size_(size) {}
  ~Buffer() {
    if (memory_ != nullptr) device_->Free(memory_);
  }
  Buffer(Buffer&& other) noexcept
      : device_(other.device_),
        memory_(std::exchange(other.memory_, nullptr)),
        size_(std::exchange(other.size_, 0)) {}
  Buffer& operator=(Buffer&& other) noexcept {
    std::swap(device_, other.device_);
    std::swap(memory_, other.memory_);
    std::swap(size_, other.size_);
    return *this;
  }

  T* get() const { return static_cast<T*>(memory_); }
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

 private:
  Device* device_ = nullptr;
  void* memory_ = nullptr;
  size_t size_ = 0;
};

// Elements in host memory that are copied at full speed. Thread-compatible.
template <typename T>
class PinnedBuffer {
 public:
  PinnedBuffer(size_t size, Device& device)
      : device_(device), memory_(device.AllocatePinned(size * sizeof(T))), size_(size) {}
  ~PinnedBuffer() { device_.FreePinned(memory_); }
  PinnedBuffer(const PinnedBuffer&) = delete;
  PinnedBuffer& operator=(const PinnedBuffer&) = delete;

  T* get() const { return static_cast<T*>(memory_); }
  std::span<T> first(size_t size) const { return {get(), size}; }
  size_t size() const { return size_; }

 private:
  Device& device_;
  void* const memory_;
  const size_t size_;
};

template <typename T>
using GradientPool = backend::GradientPool<Buffer<T>>;

// What the operations of one backend share. Thread-compatible.
template <typename T>
class Shared {
 public:
  explicit Shared(Device& gpu)
      : device(gpu), pool([&gpu](size_t size) { return Buffer<T>(size, gpu); }) {}

  // Memory for one call at a time, which suffices since all work is done in order. Reserve it when
  // an operation is made, since recorded work keeps its address.
  float* Scratch(size_t size) {
    if (scratch_.size() < size) {
      scratch_ = Buffer<float>();  // freed before the larger one is allocated
      scratch_ = Buffer<float>(size, device);
    }
    return scratch_.get();
  }

  // Copy between plain layout, in host or GPU memory, and n, h, w, c on the GPU.
  void CopyIn(std::span<const float> plain, const Shape& shape, T* to);
  void CopyOut(const T* from, const Shape& shape, std::span<float> plain);
  // Copies from plain layout on the GPU.
  void CopyOut(const float* from, std::span<float> plain);
  // Collects the copies within the GPU that `copies` asks for, and does them in few launches.
  void CopyTogether(const std::function<void()>& copies);

  Device& device;
  GradientPool<T> pool;

 private:
  void CopyOnGpu(const Move& move);

  Buffer<float> scratch_;
  std::vector<Move> moves_;  // to be done together
  bool together_ = false;
};

// A tensor in the layout n, h, w, c, which the fast products need. Thread-compatible.
template <typename T>
class NhwcTensor final : public Tensor {
 public:
  NhwcTensor(const Shape& shape, bool has_gradient, Shared<T>& shared);

  const Shape& shape() const override { return shape_; }
  void Write(std::span<const float> plain) override;
  void Read(std::span<float> plain) const override;
  void WriteGradient(std::span<const float> plain) override;

  bool has_gradient() const { return has_gradient_; }
  T* values() { return values_.get(); }
  const T* values() const { return values_.get(); }

  // See ConsumerGradients.
  int AddConsumer() { return gradients_.AddConsumer(); }
  void GiveGradient(int consumer, Buffer<T> gradient);
  std::array<Buffer<T>, 2> TakeGradients() { return gradients_.Take(); }

 private:
  const Shape shape_;
  const bool has_gradient_;
  Shared<T>& shared_;
  Buffer<T> values_;
  ConsumerGradients<Buffer<T>> gradients_;
};

// y's gradient before max(0, ·), in one buffer: the sum over consumers and, if `relu`, zero where y
// is zero. Passes over memory only if there is something to change.
template <typename T>
Buffer<T> TakeGradientBeforeRelu(NhwcTensor<T>& y, bool relu, Shared<T>& shared);

}  // namespace grapevine::backend::cuda
