#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>

#include "base/mutex.h"
#include "worker/builtin/backend/cuda/device.h"
#include "worker/builtin/backend/cuda/host_stream.h"

namespace grapevine::backend::cuda {

// The links of a process on one GPU. As on a real one, whatever frees memory or closes a link
// waits until none of them swaps, and a swap ends only with the other end's or with its own link.
//
// Thread-safe.
class LinksOfGpu {
 public:
  void Add(const void* link, std::function<bool()> swaps);
  void Remove(const void* link);
  // Fails if that takes long, since it may take for ever.
  void AwaitSwaps() const;

 private:
  bool AnySwaps() const;

  mutable Mutex mutex_;
  std::map<const void*, std::function<bool()>> links_ ABSL_GUARDED_BY(mutex_);
};

// A GPU whose memory is the host's and whose products are naive loops: with the kernels compiled
// for the CPU, the rest of the cuda backend runs on it as it is. As on a GPU, work waits until
// somebody waits for it, a recording does nothing until it is played, and several of these reach
// one another's memory. New memory is full of NaN, so that what is read before it was written
// shows.
//
// Thread-compatible.
class ImitatedGpu : public Device, private CUstream_st {
 public:
  // Allocations beyond `bytes` at one time fail. Devices on the same GPU share its links.
  explicit ImitatedGpu(size_t bytes = size_t{1} << 30,
                       std::shared_ptr<LinksOfGpu> links = std::make_shared<LinksOfGpu>())
      : bytes_(bytes), free_(bytes), links_(std::move(links)) {}
  ~ImitatedGpu() override;

  void* Allocate(size_t bytes) override;
  void Free(void* memory) override;
  bool Holds(const void* memory) override;
  std::pair<size_t, size_t> Memory() const override { return {free_, bytes_}; }
  std::string LocationOf(void* memory) override;
  void* Reach(const std::string& location) override;
  void Leave(void* reached) override;
  std::unique_ptr<GpuLink> Invite(std::string& invitation) override;
  std::unique_ptr<GpuLink> Join(const std::string& invitation) override;
  void* AllocatePinned(size_t bytes) override;
  void FreePinned(void* memory) override;
  void Copy(const void* from, void* to, size_t bytes) override;
  void Wait() override;
  void Mark(int mark) override;
  void Await(int mark) override;
  Stream stream() override { return this; }
  std::unique_ptr<Recording> Record(const std::function<void()>& work) override;
  std::unique_ptr<Products> MakeConvolution(const ProductsOptions& options) override;
  std::unique_ptr<Products> MakeLinear(const ProductsOptions& options) override;

 protected:
  using Work = std::function<void()>;
  // Takes a kernel, a copy or a product; what was recorded comes anew each time that it is played.
  void Run(Work work) override { (tape_ != nullptr ? *tape_ : queue_).push_back(std::move(work)); }

 private:
  class Tape;

  const size_t bytes_;
  size_t free_;
  const std::shared_ptr<LinksOfGpu> links_;
  std::deque<Work> queue_;
  std::deque<Work>* tape_ = nullptr;  // while it records
  bool reached_[2] = {true, true};    // marks
};

std::unique_ptr<GpuGroup> GroupImitated(std::span<Device* const> devices);

}  // namespace grapevine::backend::cuda
