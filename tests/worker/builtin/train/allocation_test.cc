#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <memory>
#include <new>
#include <vector>

#include "worker/builtin/backend/onednn/onednn_backend.h"
#include "worker/builtin/train/compute.h"

// Sanitizers have an operator new of their own.
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) && !defined(__clang__)

namespace {

std::atomic<size_t> largest_allocation = 0;

void* Allocate(size_t bytes, size_t alignment) {
  size_t largest = largest_allocation;
  while (bytes > largest && !largest_allocation.compare_exchange_weak(largest, bytes)) continue;
  const size_t rounded = (std::max(bytes, size_t{1}) + alignment - 1) / alignment * alignment;
  void* const memory = std::aligned_alloc(alignment, rounded);
  if (memory == nullptr) throw std::bad_alloc();
  return memory;
}

}  // namespace

void* operator new(size_t bytes) { return Allocate(bytes, __STDCPP_DEFAULT_NEW_ALIGNMENT__); }
void* operator new(size_t bytes, std::align_val_t alignment) {
  return Allocate(bytes, static_cast<size_t>(alignment));
}
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t) noexcept { std::free(memory); }
void operator delete(void* memory, std::align_val_t) noexcept { std::free(memory); }
void operator delete(void* memory, size_t, std::align_val_t) noexcept { std::free(memory); }

namespace grapevine::train {
namespace {

// All of our memory that grows with the model or the batch is there before the first step. What
// oneDNN makes for each call, a list of its arguments, is smaller than any of it; what it takes
// otherwise than by operator new is not seen here.
TEST(HostLearner, StepsAllocateNoTensors) {
  constexpr int kBatch = 8;
  for (const nn::ModelOptions& options : {nn::ModelOptions{.name = "lenet5",
                                                           .channels = 1,
                                                           .height = 28,
                                                           .width = 28,
                                                           .classes = 10,
                                                           .batch_size = kBatch},
                                          nn::ModelOptions{.name = "resnet20",
                                                           .channels = 3,
                                                           .height = 32,
                                                           .width = 32,
                                                           .classes = 10,
                                                           .batch_size = kBatch}}) {
    const auto compute = MakeHostCompute(backend::onednn::MakeBackend(1));
    const auto model = nn::MakeModel(options, compute->backend());
    ASSERT_TRUE(model.ok()) << model.status();
    const auto store = compute->MakeStore((*model)->layout().size, 1 << 18);
    const auto learner = compute->MakeLearner({.last_batch = 3}, **model, **store);
    const size_t image = static_cast<size_t>(options.channels) * options.height * options.width;
    const std::vector<float> images(kBatch * image, 0.5f);
    const std::vector<int32_t> labels(kBatch);
    const auto step = [&](int samples) {
      (*learner)->Step({.images = std::span(images).first(samples * image),
                        .labels = std::span(labels).first(samples)},
                       {}, 0.01);
    };
    step(kBatch);
    step(3);
    largest_allocation = 0;
    for (const int samples : {kBatch, 3, kBatch, kBatch}) step(samples);
    EXPECT_LT(largest_allocation, 4096u) << options.name;
  }
}

}  // namespace
}  // namespace grapevine::train

#endif
