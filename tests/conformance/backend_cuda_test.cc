#include "tests/conformance/backend_conformance.h"
#include "tests/conformance/compute_conformance.h"
#include "worker/builtin/train/cuda/cuda_compute.h"

// On a real GPU, with the vendor's libraries; skipped where there is none.
namespace grapevine {
namespace {

using backend::BackendCase;
using backend::BackendConformance;
using backend::Float32Conformance;
using backend::cuda::Precision;
using train::ComputeCase;
using train::ComputeConformance;

std::unique_ptr<train::Compute> Open(Precision precision) {
  auto compute = train::cuda::OpenCompute(precision);
  return compute.ok() ? *std::move(compute) : nullptr;
}

BackendCase BackendOn(const char* name, Precision precision, double tolerance) {
  return {.name = name,
          .make = [precision]() -> std::shared_ptr<backend::Backend> {
            const std::shared_ptr<train::Compute> compute = Open(precision);
            if (compute == nullptr) return nullptr;
            return {compute, &compute->backend()};
          },
          .tolerance = tolerance};
}

ComputeCase ComputeOn(const char* name, Precision precision, double tolerance) {
  return {.name = name, .make = [precision] { return Open(precision); }, .tolerance = tolerance};
}

const BackendCase kFloat32 = BackendOn("Float32", Precision::kFloat32, 0);

INSTANTIATE_TEST_SUITE_P(
    Gpu, BackendConformance,
    testing::Values(kFloat32, BackendOn("TensorFloat32", Precision::kTensorFloat32, 2e-3),
                    BackendOn("BFloat16", Precision::kBFloat16, 2e-2)),
    backend::NameOfBackend);
INSTANTIATE_TEST_SUITE_P(Gpu, Float32Conformance, testing::Values(kFloat32),
                         backend::NameOfBackend);
INSTANTIATE_TEST_SUITE_P(Gpu, ComputeConformance,
                         testing::Values(ComputeOn("Float32", Precision::kFloat32, 1e-3),
                                         ComputeOn("TensorFloat32", Precision::kTensorFloat32,
                                                   0.05),
                                         ComputeOn("BFloat16", Precision::kBFloat16, 0.15)),
                         train::NameOfCompute);

}  // namespace
}  // namespace grapevine
