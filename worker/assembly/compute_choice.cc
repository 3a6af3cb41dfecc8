#include "worker/assembly/compute_choice.h"

#include <string>

#include "api/validation.h"
#include "base/log.h"
#include "fmt/format.h"
#include "worker/builtin/backend/onednn/onednn_backend.h"
#include "worker/builtin/train/cuda/cuda_compute.h"

namespace grapevine::worker {
namespace {

absl::Status Refusal(const char* field, const char* found, std::string allowed, std::string hint) {
  return absl::InvalidArgumentError(api::Describe({{.path = fmt::format("spec.training.{}", field),
                                                    .found = fmt::format("\"{}\"", found),
                                                    .allowed = std::move(allowed),
                                                    .hint = std::move(hint)}}));
}

backend::cuda::Precision OnGpu(api::Precision precision) {
  switch (precision) {
    case api::Precision::kTensorFloat32:
      return backend::cuda::Precision::kTensorFloat32;
    case api::Precision::kBFloat16:
      return backend::cuda::Precision::kBFloat16;
    default:
      return backend::cuda::Precision::kFloat32;
  }
}

std::unique_ptr<train::Compute> OnCpu(api::Precision precision, int threads) {
  if (precision == api::Precision::kBFloat16) {
    if (backend::onednn::HasBFloat16()) {
      return train::MakeHostCompute(backend::onednn::MakeBFloat16Backend(threads));
    }
    LogWarn("using Float32: this CPU does not support BFloat16");
  }
  return train::MakeHostCompute(backend::onednn::MakeBackend(threads));
}

}  // namespace

absl::StatusOr<std::unique_ptr<train::Compute>> ChooseCompute(const api::Training& training,
                                                              int threads, const std::string& gpu) {
  if (training.device == api::Device::kCpu) return OnCpu(training.precision, threads);
  auto on_gpu = train::cuda::OpenCompute(OnGpu(training.precision));
  if (on_gpu.ok()) return on_gpu;
  const std::string why(on_gpu.status().message());
  const char* device = ToString(training.device);
  if (!gpu.empty()) {
    return Refusal("device", device, "CPU",
                   fmt::format("the worker cannot use the GPU that it has by {}: {}", gpu, why));
  }
  if (!absl::IsNotFound(on_gpu.status())) return Refusal("device", device, "CPU", why);
  if (training.device == api::Device::kGpu) return Refusal("device", device, "Auto or CPU", why);
  if (training.precision == api::Precision::kTensorFloat32) {
    return Refusal("precision", ToString(training.precision), "Float32 or BFloat16 without a GPU",
                   why);
  }
  return OnCpu(training.precision, threads);
}

}  // namespace grapevine::worker
