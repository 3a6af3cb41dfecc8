#include <algorithm>
#include <span>
#include <vector>

#include "base/cpu.h"
#include "tests/conformance/backend_conformance.h"
#include "tests/conformance/imitated_gpu.h"
#include "tests/reference_backend/reference_backend.h"
#include "worker/builtin/backend/cuda/cuda_backend.h"
#include "worker/builtin/backend/cuda/memory.h"
#include "worker/builtin/backend/element.h"
#include "worker/builtin/backend/onednn/onednn_backend.h"

namespace grapevine::backend {
namespace {

// On the CPU: all of the cuda backend but the GPU and the vendor's libraries.
std::unique_ptr<Backend> OnImitatedGpu(cuda::Precision precision) {
  return cuda::MakeBackend(std::make_unique<cuda::ImitatedGpu>(), precision);
}

const BackendCase kReference{.name = "Reference", .make = reference::MakeBackend};
const BackendCase kOnednn{.name = "Onednn", .make = [] { return onednn::MakeBackend(1); }};
const BackendCase kOnednnThreads{.name = "OnednnThreads",
                                 .make = [] { return onednn::MakeBackend(3); }};
// Whichever convolutions are the fastest here.
const BackendCase kOnednnAlone{
    .name = "OnednnAlone",
    .make = [] { return onednn::MakeBackendWithConvolutions(1, onednn::Convolutions::kOnednn); }};
const BackendCase kOnednnAvx2{.name = "OnednnAvx2", .make = []() -> std::shared_ptr<Backend> {
                                if (!HasAvx2()) return nullptr;
                                return onednn::MakeBackendWithConvolutions(
                                    1, onednn::Convolutions::kAvx2);
                              }};
const BackendCase kOnednnBFloat16{.name = "OnednnBFloat16",
                                  .make = []() -> std::shared_ptr<Backend> {
                                    if (!onednn::HasBFloat16()) return nullptr;
                                    return onednn::MakeBFloat16Backend(1);
                                  },
                                  .tolerance = 2e-2};
const BackendCase kCudaFloat32{.name = "CudaFloat32",
                               .make = [] { return OnImitatedGpu(cuda::Precision::kFloat32); }};
const BackendCase kCudaBFloat16{.name = "CudaBFloat16",
                                .make = [] { return OnImitatedGpu(cuda::Precision::kBFloat16); },
                                .tolerance = 2e-2};

INSTANTIATE_TEST_SUITE_P(All, BackendConformance,
                         testing::Values(kReference, kOnednn, kOnednnThreads, kOnednnAlone,
                                         kOnednnAvx2, kOnednnBFloat16, kCudaFloat32, kCudaBFloat16),
                         NameOfBackend);
INSTANTIATE_TEST_SUITE_P(All, Float32Conformance,
                         testing::Values(kReference, kOnednn, kOnednnThreads, kOnednnAlone,
                                         kOnednnAvx2, kCudaFloat32),
                         NameOfBackend);

// More than one launch has room for, there and back.
TEST(CudaMemoryTest, CopiesWithinTheGpuAreDoneTogether) {
  cuda::ImitatedGpu gpu;
  cuda::Shared<BFloat16> shared(gpu);
  const Shape shape{2, 5, 3, 4};
  constexpr size_t kTensors = 300;
  std::vector<float> values(kTensors * shape.size()), back(values.size());
  for (size_t i = 0; i < values.size(); ++i) values[i] = static_cast<float>(i % 251);
  const cuda::Buffer<float> from(values.size(), gpu), to(values.size(), gpu);
  const cuda::Buffer<BFloat16> nhwc(values.size(), gpu);
  gpu.Copy(values.data(), from.get(), values.size() * sizeof(float));
  const auto part = [&](const cuda::Buffer<float>& all, size_t i) {
    return std::span(all.get() + i * shape.size(), shape.size());
  };
  shared.CopyTogether([&] {
    for (size_t i = 0; i < kTensors; ++i) {
      shared.CopyIn(part(from, i), shape, nhwc.get() + i * shape.size());
    }
  });
  shared.CopyTogether([&] {
    for (size_t i = 0; i < kTensors; ++i) {
      if (i % 3 == 0) {
        shared.CopyOut(part(from, i).data(), part(to, i));
      } else {
        shared.CopyOut(nhwc.get() + i * shape.size(), shape, part(to, i));
      }
    }
  });
  gpu.Copy(to.get(), back.data(), back.size() * sizeof(float));
  EXPECT_EQ(back, values);
  std::vector<float> first(shape.size());
  shared.CopyOut(nhwc.get(), shape, first);
  EXPECT_TRUE(std::ranges::equal(first, std::span(values).first(first.size())));
}

}  // namespace
}  // namespace grapevine::backend
