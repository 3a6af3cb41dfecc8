#include "worker/builtin/backend/cuda/memory.h"

#include "base/check.h"
#include "worker/builtin/backend/cuda/kernels.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {

template <typename T>
void Shared<T>::CopyIn(std::span<const float> plain, const Shape& shape, T* to) {
  GRAPEVINE_CHECK(plain.size() == shape.size());
  Move move{Move::Kind::kPlainToNhwc, plain.data(), to, shape};
  if (device.Holds(plain.data())) return CopyOnGpu(move);
  float* const scratch = Scratch(plain.size());
  device.Copy(plain.data(), scratch, plain.size_bytes());
  move.from = scratch;
  Copy<T>(device.stream(), {&move, 1});
}

template <typename T>
void Shared<T>::CopyOut(const T* from, const Shape& shape, std::span<float> plain) {
  GRAPEVINE_CHECK(plain.size() == shape.size());
  Move move{Move::Kind::kNhwcToPlain, from, plain.data(), shape};
  if (device.Holds(plain.data())) return CopyOnGpu(move);
  move.to = Scratch(plain.size());
  Copy<T>(device.stream(), {&move, 1});
  device.Copy(move.to, plain.data(), plain.size_bytes());
}

template <typename T>
void Shared<T>::CopyOut(const float* from, std::span<float> plain) {
  if (!device.Holds(plain.data())) return device.Copy(from, plain.data(), plain.size_bytes());
  CopyOnGpu({Move::Kind::kPlainToPlain, from, plain.data(), {1, static_cast<int>(plain.size())}});
}

template <typename T>
void Shared<T>::CopyTogether(const std::function<void()>& copies) {
  together_ = true;
  copies();
  together_ = false;
  Copy<T>(device.stream(), moves_);
  moves_.clear();
}

template <typename T>
void Shared<T>::CopyOnGpu(const Move& move) {
  together_ ? moves_.push_back(move) : Copy<T>(device.stream(), {&move, 1});
}

template <typename T>
NhwcTensor<T>::NhwcTensor(const Shape& shape, bool has_gradient, Shared<T>& shared)
    : shape_(shape),
      has_gradient_(has_gradient),
      shared_(shared),
      values_(shape.size(), shared.device) {
  if (has_gradient) shared.pool.Reserve(shape.size());
}

template <typename T>
void NhwcTensor<T>::Write(std::span<const float> plain) {
  shared_.CopyIn(plain, shape_, values_.get());
}

template <typename T>
void NhwcTensor<T>::Read(std::span<float> plain) const {
  shared_.CopyOut(values_.get(), shape_, plain);
}

template <typename T>
void NhwcTensor<T>::WriteGradient(std::span<const float> plain) {
  GRAPEVINE_CHECK(gradients_.consumers() == 0);
  Buffer<T> gradient = shared_.pool.Take(shape_.size());
  shared_.CopyIn(plain, shape_, gradient.get());
  GiveGradient(0, std::move(gradient));
}

template <typename T>
void NhwcTensor<T>::GiveGradient(int consumer, Buffer<T> gradient) {
  GRAPEVINE_CHECK(gradient.size() >= shape_.size());
  shared_.pool.Give(gradients_.Give(consumer, std::move(gradient)));
}

template <typename T>
Buffer<T> TakeGradientBeforeRelu(NhwcTensor<T>& y, bool relu, Shared<T>& shared) {
  std::array<Buffer<T>, 2> gradients = y.TakeGradients();
  if (relu || !gradients[1].empty()) {
    CombineGradients(shared.device.stream(), gradients[0].get(), gradients[1].get(),
                     relu ? y.values() : nullptr, y.shape().size());
  }
  shared.pool.Give(std::move(gradients[1]));
  return std::move(gradients[0]);
}

template class Shared<float>;
template class Shared<BFloat16>;
template class NhwcTensor<float>;
template class NhwcTensor<BFloat16>;
template Buffer<float> TakeGradientBeforeRelu(NhwcTensor<float>&, bool, Shared<float>&);
template Buffer<BFloat16> TakeGradientBeforeRelu(NhwcTensor<BFloat16>&, bool, Shared<BFloat16>&);

}  // namespace grapevine::backend::cuda
