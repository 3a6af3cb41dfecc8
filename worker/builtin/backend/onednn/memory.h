#pragma once

#include <array>
#include <cstddef>
#include <memory>
#include <span>
#include <utility>

#include "worker/builtin/backend/backend.h"
#include "worker/builtin/backend/gradients.h"

namespace grapevine::backend::onednn {

// Aligned to a cache line.
void* AllocateAligned(size_t bytes);
struct FreeAligned {
  void operator()(void* memory) const;
};

// Uninitialised elements, aligned to a cache line; empty by default and after a move.
// Thread-compatible.
template <typename T>
class Buffer {
 public:
  // Extra elements after the end that loops may read and write, so that they can process the last
  // elements in full vectors too.
  static constexpr size_t kOverrun = 8;

  Buffer() = default;
  explicit Buffer(size_t size)
      : memory_(static_cast<T*>(AllocateAligned((size + kOverrun) * sizeof(T)))), size_(size) {}
  Buffer(Buffer&& other) noexcept
      : memory_(std::move(other.memory_)), size_(std::exchange(other.size_, 0)) {}
  Buffer& operator=(Buffer&& other) noexcept {
    memory_ = std::move(other.memory_);
    size_ = std::exchange(other.size_, 0);
    return *this;
  }

  T* get() const { return memory_.get(); }
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

 private:
  std::unique_ptr<T[], FreeAligned> memory_;
  size_t size_ = 0;
};

template <typename T>
using GradientPool = backend::GradientPool<Buffer<T>>;

// A tensor in the layout n, h, w, c. Since channels are side by side, one kernel serves any image
// size, and with AVX2 oneDNN's convolutions are faster than on blocks of channels (358 against 340
// images/s for those of ResNet-20). Elements are float or BFloat16. Thread-compatible.
template <typename T>
class NhwcTensor final : public Tensor {
 public:
  NhwcTensor(const Shape& shape, bool has_gradient, GradientPool<T>& pool);

  const Shape& shape() const override { return shape_; }
  void Write(std::span<const float> plain) override;
  void Read(std::span<float> plain) const override;
  void WriteGradient(std::span<const float> plain) override;

  bool has_gradient() const { return has_gradient_; }
  T* values() { return values_.get(); }
  const T* values() const { return values_.get(); }
  GradientPool<T>& pool() const { return pool_; }

  // See ConsumerGradients.
  int AddConsumer() { return gradients_.AddConsumer(); }
  void GiveGradient(int consumer, Buffer<T> gradient);
  std::array<Buffer<T>, 2> TakeGradients() { return gradients_.Take(); }

 private:
  const Shape shape_;
  const bool has_gradient_;
  GradientPool<T>& pool_;
  Buffer<T> values_;
  ConsumerGradients<Buffer<T>> gradients_;
};

// y's gradient before max(0, ·), in one buffer: the sum over consumers and, if `relu`, zero where y
// is zero. Passes over memory only if there is something to change.
template <typename T>
Buffer<T> TakeGradientBeforeRelu(NhwcTensor<T>& y, bool relu);

}  // namespace grapevine::backend::onednn
