#include "worker/builtin/backend/onednn/memory.h"

#include <sys/mman.h>

#include <algorithm>
#include <memory>
#include <new>
#include <utility>

#include "base/check.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/kernels.h"

namespace grapevine::backend::onednn {
namespace {

constexpr std::align_val_t kCacheLine{64};
constexpr size_t kHugePage = 2 << 20;

}  // namespace

void* AllocateAligned(size_t bytes) {
  void* const memory = ::operator new(bytes, kCacheLine);
  // Loops over large tensors miss the TLB less often. A kernel may ignore the advice.
  if (void* pages = memory; std::align(kHugePage, kHugePage, pages, bytes) != nullptr) {
    madvise(pages, bytes / kHugePage * kHugePage, MADV_HUGEPAGE);
  }
  return memory;
}

void FreeAligned::operator()(void* memory) const { ::operator delete(memory, kCacheLine); }

template <typename T>
NhwcTensor<T>::NhwcTensor(const Shape& shape, bool has_gradient, GradientPool<T>& pool)
    : shape_(shape), has_gradient_(has_gradient), pool_(pool), values_(shape.size()) {
  std::fill_n(values_.get(), shape.size(), T(0.0f));
  if (has_gradient) pool.Reserve(shape.size());
}

template <typename T>
void NhwcTensor<T>::Write(std::span<const float> plain) {
  GRAPEVINE_CHECK(plain.size() == shape_.size());
  PlainToNhwc(plain.data(), shape_, values_.get());
}

template <typename T>
void NhwcTensor<T>::Read(std::span<float> plain) const {
  GRAPEVINE_CHECK(plain.size() == shape_.size());
  NhwcToPlain(values_.get(), shape_, plain.data());
}

template <typename T>
void NhwcTensor<T>::WriteGradient(std::span<const float> plain) {
  GRAPEVINE_CHECK(plain.size() == shape_.size() && gradients_.consumers() == 0);
  Buffer<T> gradient = pool_.Take(shape_.size());
  PlainToNhwc(plain.data(), shape_, gradient.get());
  GiveGradient(0, std::move(gradient));
}

template <typename T>
void NhwcTensor<T>::GiveGradient(int consumer, Buffer<T> gradient) {
  GRAPEVINE_CHECK(gradient.size() >= shape_.size());
  pool_.Give(gradients_.Give(consumer, std::move(gradient)));
}

template <typename T>
Buffer<T> TakeGradientBeforeRelu(NhwcTensor<T>& y, bool relu) {
  std::array<Buffer<T>, 2> gradients = y.TakeGradients();
  if (relu || !gradients[1].empty()) {
    CombineGradients<T>(gradients[0].get(), gradients[1].get(), relu ? y.values() : nullptr,
                        y.shape().size());
  }
  y.pool().Give(std::move(gradients[1]));
  return std::move(gradients[0]);
}

template class NhwcTensor<float>;
template class NhwcTensor<BFloat16>;
template Buffer<float> TakeGradientBeforeRelu(NhwcTensor<float>&, bool);
template Buffer<BFloat16> TakeGradientBeforeRelu(NhwcTensor<BFloat16>&, bool);

}  // namespace grapevine::backend::onednn
