#include <nccl.h>

#include <numeric>
#include <vector>

#include "fmt/format.h"
#include "worker/builtin/backend/cuda/libraries.h"

namespace grapevine::backend::cuda {
namespace {

void NcclMustWork(ncclResult_t result, std::string_view what) {
  if (result != ncclSuccess) EndForFailedGpu(what, ncclGetErrorString(result));
}

// Thread-compatible.
class NcclGroup final : public GpuGroup {
 public:
  explicit NcclGroup(std::span<Device* const> devices)
      : devices_(devices.begin(), devices.end()), ranks_(devices.size()) {
    std::vector<int> numbers(devices.size());
    std::iota(numbers.begin(), numbers.end(), 0);
    const ncclResult_t result =
        ncclCommInitAll(ranks_.data(), static_cast<int>(ranks_.size()), numbers.data());
    if (result != ncclSuccess) {
      throw LibraryError(fmt::format("cannot initialize NCCL: {}", ncclGetErrorString(result)));
    }
  }
  ~NcclGroup() override {
    for (ncclComm_t rank : ranks_) ncclCommDestroy(rank);
  }
  NcclGroup(const NcclGroup&) = delete;
  NcclGroup& operator=(const NcclGroup&) = delete;

  void Spread(std::span<float* const> memory, size_t size) override {
    OnEach([&](size_t i, Stream stream) {
      return ncclBroadcast(memory[i], memory[i], size, ncclFloat32, 0, ranks_[i], stream);
    });
  }
  void Sum(std::span<float* const> memory, size_t size) override {
    OnEach([&](size_t i, Stream stream) {
      return ncclReduce(memory[i], memory[i], size, ncclFloat32, ncclSum, 0, ranks_[i], stream);
    });
  }

 private:
  template <typename Call>
  void OnEach(Call call) {
    MutexLock lock(gpu_memory);
    NcclMustWork(ncclGroupStart(), "running an NCCL collective");
    for (size_t i = 0; i < devices_.size(); ++i) {
      NcclMustWork(call(i, devices_[i]->stream()), "running an NCCL collective");
    }
    NcclMustWork(ncclGroupEnd(), "running an NCCL collective");
  }

  const std::vector<Device*> devices_;
  std::vector<ncclComm_t> ranks_;
};

}  // namespace

std::unique_ptr<GpuGroup> GroupByNccl(std::span<Device* const> devices) {
  return std::make_unique<NcclGroup>(devices);
}

}  // namespace grapevine::backend::cuda
