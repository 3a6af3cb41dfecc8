#pragma once

#include <cuda_runtime_api.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "worker/builtin/backend/cuda/device.h"

// Access to the vendor's libraries. Only for sources of this folder.
namespace grapevine::backend::cuda {

// Ends the process with kGpuFailed unless `error` is a success. During a recording, only the
// recording fails; while something is made, throws if the GPU still works.
void MustWork(cudaError_t error, std::string_view what);
void EndForFailedGpu(std::string_view what, std::string_view why);

// A stream whose work goes before that of training: its kernels are short, but would wait until
// those of a convolution leave a multiprocessor.
cudaError_t MakeUrgentStream(Stream* stream);

// Held to free memory and to start joint work of several GPUs. Freeing may wait for all work that
// has begun on its GPU, and joint work ends only after it has begun on every GPU.
inline Mutex gpu_memory;

// Memory that the libraries' calls share, since they run one after the other. Thread-compatible.
class Workspace {
 public:
  explicit Workspace(Device& device) : device_(device) {}
  ~Workspace() { Release(); }
  Workspace(const Workspace&) = delete;
  Workspace& operator=(const Workspace&) = delete;

  void Reserve(size_t bytes) {
    if (bytes <= bytes_) return;
    if (!recorded_) Release();
    memory_.push_back(device_.Allocate(bytes));
    bytes_ = bytes;
  }
  void* get() const { return memory_.empty() ? nullptr : memory_.back(); }

  // From now on all memory handed out stays until Release, since recorded work keeps its address.
  void KeepForRecorded() { recorded_ = true; }

  void Release() {
    for (void* memory : memory_) device_.Free(memory);
    memory_.clear();
    bytes_ = 0;
  }

 private:
  Device& device_;
  std::vector<void*> memory_;  // each larger than the one before
  size_t bytes_ = 0;           // of the last
  bool recorded_ = false;
};

// cuDNN, started on first use. Must be destroyed before its workspace. Thread-compatible.
class Cudnn {
 public:
  virtual ~Cudnn() = default;
  virtual std::unique_ptr<Products> MakeConvolution(const ProductsOptions& options) = 0;
};
std::unique_ptr<Cudnn> StartCudnn(Device& device, Workspace& workspace);

// The same for cuBLASLt. Thread-compatible.
class CublasLt {
 public:
  virtual ~CublasLt() = default;
  virtual std::unique_ptr<Products> MakeLinear(const ProductsOptions& options) = 0;
};
std::unique_ptr<CublasLt> StartCublasLt(Stream stream, Workspace& workspace);

// Does nothing itself, but a call links thread_stacks.cc, which gives threads stacks with room for
// the libraries' thread-local variables.
void MakeRoomInStacks();

// See Device::Invite and Join.
std::unique_ptr<GpuLink> InviteOverNccl(std::string& invitation);
std::unique_ptr<GpuLink> JoinOverNccl(const std::string& invitation);

// See Gpus::group.
std::unique_ptr<GpuGroup> GroupByNccl(std::span<Device* const> devices);

}  // namespace grapevine::backend::cuda
