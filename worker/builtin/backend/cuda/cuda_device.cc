#include "worker/builtin/backend/cuda/cuda_device.h"

#include <chrono>
#include <cstdlib>
#include <fstream>

#include "absl/strings/escaping.h"
#include "base/log.h"
#include "fmt/format.h"
#include "worker/builtin/backend/cuda/libraries.h"
#include "worker/builtin/backend/cuda/operations.h"
#include "worker/links/host_link.h"

namespace grapevine::backend::cuda {
namespace {

// Whether this thread is recording, and whether something could not be recorded: no GPU failure.
thread_local bool recording = false;
thread_local bool refused = false;

constexpr int kOldestGpu = 80;  // compute capability 8.0: the first with BFloat16
// A wait spins if the last one was shorter. Sleeping leaves the processor to others, but waking up
// takes some 50 µs.
constexpr std::chrono::milliseconds kLongWait{4};
// A GPU with less free memory fails mostly for that reason: libraries load their code, up to some
// hundred MiB, when it is first used.
constexpr size_t kFull = size_t{512} << 20;

// Any driver of the toolkit's major version runs its machine code.
constexpr int kOldestDriver = 580;
static_assert(CUDART_VERSION / 1000 == 13, "kOldestDriver is that of CUDA 13");

// Such as "570.86.15 (CUDA 12.8)". `cuda`: as CUDA counts, 12080. WSL has no such kernel module.
std::string DriverName(int cuda) {
  std::string number;
  std::ifstream("/sys/module/nvidia/version") >> number;
  return fmt::format("{} (CUDA {}.{})", number.empty() ? "an older one" : number, cuda / 1000,
                     cuda % 1000 / 10);
}

// Thread-compatible.
class RecordedGraph final : public Recording {
 public:
  RecordedGraph(cudaGraphExec_t steps, Stream stream, int gpu)
      : steps_(steps), stream_(stream), gpu_(gpu) {}
  ~RecordedGraph() override { cudaGraphExecDestroy(steps_); }
  RecordedGraph(const RecordedGraph&) = delete;
  RecordedGraph& operator=(const RecordedGraph&) = delete;

  void Play() override {
    MustWork(cudaSetDevice(gpu_), "selecting the device");
    MustWork(cudaGraphLaunch(steps_, stream_), "launching a CUDA graph");
  }

 private:
  const cudaGraphExec_t steps_;
  const Stream stream_;
  const int gpu_;
};

// Thread-compatible.
class Gpu final : public Device {
 public:
  // `number` counts the GPUs that this process may use. Throws OutOfMemory, since the first device
  // of a process takes some memory for itself.
  explicit Gpu(int number) : number_(number), workspace_(*this) {
    cudaError_t error = cudaSetDevice(number_);
    if (error == cudaSuccess) error = cudaStreamCreateWithFlags(&stream_, cudaStreamNonBlocking);
    if (error == cudaErrorMemoryAllocation) {
      cudaGetLastError();  // clears the error: a full GPU is not a broken one
      throw OutOfMemory("the GPU is out of memory");
    }
    if (error == cudaErrorDevicesUnavailable) {
      cudaGetLastError();
      throw LibraryError("the GPU is in use by another process and its compute mode is exclusive");
    }
    MustWork(error, "initializing the device");
    for (Milestone& mark : marks_) {
      MustWork(cudaEventCreateWithFlags(&mark.spinning, cudaEventDisableTiming),
               "creating an event");
      MustWork(
          cudaEventCreateWithFlags(&mark.sleeping, cudaEventDisableTiming | cudaEventBlockingSync),
          "creating an event");
    }
  }
  ~Gpu() override {
    cudaSetDevice(number_);
    cudnn_.reset();
    cublaslt_.reset();
    workspace_.Release();
    for (const Milestone& mark : marks_) {
      cudaEventDestroy(mark.spinning);
      cudaEventDestroy(mark.sleeping);
    }
    cudaStreamDestroy(stream_);
  }

  void* Allocate(size_t bytes) override {
    TurnTo();
    void* memory = nullptr;
    const cudaError_t error = cudaMalloc(&memory, bytes);
    if (error == cudaErrorMemoryAllocation) {
      cudaGetLastError();  // clears the error: a full GPU is not a broken one
      const auto [free, total] = Memory();
      throw OutOfMemory(fmt::format(
          "the GPU is out of memory: tried to allocate {} MiB, {} MiB of {} MiB are free",
          (bytes >> 20) + 1, free >> 20, total >> 20));
    }
    MustWork(error, "allocating memory");
    return memory;
  }
  // Destructors call the functions that free memory, so these report no error: one that lasts also
  // meets the next call.
  void Free(void* memory) override {
    Finish();
    MutexLock lock(gpu_memory);
    cudaFree(memory);
  }

  bool Holds(const void* memory) override { return KindOf(memory) == cudaMemoryTypeDevice; }

  std::pair<size_t, size_t> Memory() const override {
    TurnTo();
    size_t free = 0, total = 0;
    MustWork(cudaMemGetInfo(&free, &total), "querying free memory");
    return {free, total};
  }

  std::string LocationOf(void* memory) override {
    TurnTo();
    cudaIpcMemHandle_t handle{};
    if (cudaIpcGetMemHandle(&handle, memory) != cudaSuccess) {
      cudaGetLastError();  // clears the error
      return {};
    }
    return Name() + absl::BytesToHexString({handle.reserved, sizeof handle.reserved});
  }
  void* Reach(const std::string& location) override {
    TurnTo();
    const std::string here = Name();
    cudaIpcMemHandle_t handle{};
    if (!location.starts_with(here) ||
        location.size() != here.size() + 2 * sizeof handle.reserved) {
      return nullptr;
    }
    absl::HexStringToBytes(location.substr(here.size()))
        .copy(handle.reserved, sizeof handle.reserved);
    void* memory = nullptr;
    if (cudaIpcOpenMemHandle(&memory, handle, cudaIpcMemLazyEnablePeerAccess) != cudaSuccess) {
      cudaGetLastError();
      return nullptr;
    }
    return memory;
  }
  void Leave(void* reached) override {
    Finish();
    MutexLock lock(gpu_memory);
    if (cudaIpcCloseMemHandle(reached) != cudaSuccess) cudaGetLastError();  // its process has died
  }

  std::unique_ptr<GpuLink> Invite(std::string& invitation) override {
    TurnTo();
    return InviteOverNccl(invitation);
  }
  std::unique_ptr<GpuLink> Join(const std::string& invitation) override {
    TurnTo();
    return JoinOverNccl(invitation);
  }

  void* AllocatePinned(size_t bytes) override {
    TurnTo();
    void* memory = nullptr;
    const cudaError_t error = cudaMallocHost(&memory, bytes);
    if (error == cudaErrorMemoryAllocation) {
      cudaGetLastError();
      throw OutOfMemory(
          fmt::format("cannot allocate {} KiB of pinned host memory", (bytes >> 10) + 1));
    }
    MustWork(error, "allocating pinned memory");
    return memory;
  }
  void FreePinned(void* memory) override {
    MutexLock lock(gpu_memory);
    cudaFreeHost(memory);
  }

  void Copy(const void* from, void* to, size_t bytes) override {
    TurnTo();
    MustWork(cudaMemcpyAsync(to, from, bytes, cudaMemcpyDefault, stream_), "copying");
    if (KindOf(from) == cudaMemoryTypeUnregistered || KindOf(to) == cudaMemoryTypeUnregistered) {
      Wait();
    }
  }
  void Wait() override {
    Mark(kOwnMark);
    Await(kOwnMark);
  }
  void Mark(int mark) override {
    TurnTo();
    MustWork(cudaGetLastError(), "launching a kernel");
    Milestone& made = marks_[mark];
    made.latest = last_wait_ < kLongWait ? made.spinning : made.sleeping;
    MustWork(cudaEventRecord(made.latest, stream_), "running kernels");
  }
  void Await(int mark) override {
    using Clock = std::chrono::steady_clock;
    TurnTo();
    const Clock::time_point begin = Clock::now();
    MustWork(cudaEventSynchronize(marks_[mark].latest), "running kernels");
    last_wait_ = Clock::now() - begin;
  }
  void GoFirst() override {
    TurnTo();
    cudaStreamDestroy(stream_);
    stream_ = nullptr;
    MustWork(MakeUrgentStream(&stream_), "creating a stream");
  }
  Stream stream() override {
    TurnTo();
    return stream_;
  }

  std::unique_ptr<Recording> Record(const std::function<void()>& work) override {
    TurnTo();
    workspace_.KeepForRecorded();
    // Other threads may go on using the GPU.
    MustWork(cudaStreamBeginCapture(stream_, cudaStreamCaptureModeThreadLocal), "recording");
    recording = true;
    refused = false;
    work();
    recording = false;
    cudaGraph_t graph = nullptr;
    cudaGraphExec_t steps = nullptr;
    cudaError_t error = cudaStreamEndCapture(stream_, &graph);
    if (error == cudaSuccess && !refused) error = cudaGraphInstantiate(&steps, graph, 0);
    if (graph != nullptr) cudaGraphDestroy(graph);
    if (steps != nullptr) return std::make_unique<RecordedGraph>(steps, stream_, number_);
    LogWarn("cannot capture a CUDA graph, so steps will be slower: {}", cudaGetErrorString(error));
    cudaGetLastError();  // clears the error
    return nullptr;
  }

  std::unique_ptr<Products> MakeConvolution(const ProductsOptions& options) override {
    TurnTo();
    if (cudnn_ == nullptr) cudnn_ = StartCudnn(*this, workspace_);
    return cudnn_->MakeConvolution(options);
  }
  std::unique_ptr<Products> MakeLinear(const ProductsOptions& options) override {
    TurnTo();
    if (cublaslt_ == nullptr) cublaslt_ = StartCublasLt(stream_, workspace_);
    return cublaslt_->MakeLinear(options);
  }

 private:
  static constexpr int kOwnMark = 2;
  struct Milestone {  // two events: whoever waits for one spins or sleeps
    cudaEvent_t spinning = nullptr, sleeping = nullptr, latest = nullptr;
  };

  void TurnTo() const { MustWork(cudaSetDevice(number_), "selecting the device"); }
  void Finish() const {
    cudaSetDevice(number_);
    cudaStreamSynchronize(stream_);
  }

  // The same in every process of this machine, whichever GPUs each may use.
  std::string Name() const {
    char address[32] = {};
    MustWork(cudaDeviceGetPCIBusId(address, sizeof address, number_), "querying the PCI bus ID");
    return fmt::format("{}/{}/", links::BootId(), address);
  }

  static cudaMemoryType KindOf(const void* memory) {
    cudaPointerAttributes found{};
    MustWork(cudaPointerGetAttributes(&found, memory), "querying pointer attributes");
    return found.type;
  }

  const int number_;
  Stream stream_ = nullptr;
  Milestone marks_[3];
  std::chrono::steady_clock::duration last_wait_{};
  Workspace workspace_;
  std::unique_ptr<Cudnn> cudnn_;
  std::unique_ptr<CublasLt> cublaslt_;
};

absl::Status NoAnswer(cudaError_t error) {
  return absl::FailedPreconditionError(
      fmt::format("cannot query the GPU: {}", cudaGetErrorString(error)));
}

}  // namespace

void EndForFailedGpu(std::string_view what, std::string_view why) {
  if (recording) {
    refused = true;
    return;
  }
  if (making > 0 && cudaDeviceSynchronize() == cudaSuccess) {
    size_t free = 0, total = 0;
    cudaMemGetInfo(&free, &total);
    const std::string refusal = fmt::format("GPU error while {}: {} ({} MiB of {} MiB are free)",
                                            what, why, free >> 20, total >> 20);
    cudaGetLastError();  // clears the error, so that the next call is not blamed for it
    if (free < kFull) throw OutOfMemory(refusal);
    throw LibraryError(refusal);
  }
  LogError("GPU error while {}: {}", what, why);
  std::_Exit(kGpuFailed);  // destructors would call the GPU again
}

cudaError_t MakeUrgentStream(Stream* stream) {
  int least = 0, greatest = 0;
  cudaDeviceGetStreamPriorityRange(&least, &greatest);
  return cudaStreamCreateWithPriority(stream, cudaStreamNonBlocking, greatest);
}

void MustWork(cudaError_t error, std::string_view what) {
  if (error != cudaSuccess) EndForFailedGpu(what, cudaGetErrorString(error));
}

absl::StatusOr<Gpus> FindGpus() {
  MakeRoomInStacks();
  int gpus = 0;
  const cudaError_t error = cudaGetDeviceCount(&gpus);
  if (error == cudaErrorInsufficientDriver) {
    int driver = 0;
    cudaDriverGetVersion(&driver);
    if (driver == 0) return absl::NotFoundError("no GPU: no NVIDIA driver was found");
    return absl::FailedPreconditionError(
        fmt::format("the NVIDIA driver must be {} (CUDA {}.0) or newer, got {}", kOldestDriver,
                    CUDART_VERSION / 1000, DriverName(driver)));
  }
  if (error == cudaErrorNoDevice || error == cudaErrorStubLibrary ||
      (error == cudaSuccess && gpus == 0)) {
    return absl::NotFoundError("no GPU: no CUDA device is visible to this process");
  }
  if (error != cudaSuccess) return NoAnswer(error);
  Gpus found{.group = GroupByNccl};
  for (int number = gpus - 1; number >= 0; --number) {  // the first one gives the name
    cudaDeviceProp gpu{};
    if (const cudaError_t unread = cudaGetDeviceProperties(&gpu, number); unread != cudaSuccess) {
      return NoAnswer(unread);
    }
    if (gpu.major * 10 + gpu.minor < kOldestGpu) {
      return absl::FailedPreconditionError(fmt::format(
          "the GPU is too old: the compute capability of {} must be at least {}.{}, got {}.{}",
          gpu.name, kOldestGpu / 10, kOldestGpu % 10, gpu.major, gpu.minor));
    }
    found.name = fmt::format("{}, {} GiB", gpu.name, (gpu.totalGlobalMem + (1 << 29)) >> 30);
    found.open.insert(found.open.begin(), [number] { return std::make_unique<Gpu>(number); });
  }
  if (gpus > 1) found.name = fmt::format("{} x {}", gpus, found.name);
  return found;
}

}  // namespace grapevine::backend::cuda
