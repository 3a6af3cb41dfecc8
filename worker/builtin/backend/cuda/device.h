#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>

#include "worker/builtin/backend/shape.h"

struct CUstream_st;

namespace grapevine::backend::cuda {

using Stream = CUstream_st*;  // cudaStream_t

// The number format of the network. Sums are always float32.
enum class Precision {
  kFloat32,
  kTensorFloat32,  // float32 in memory, products of numbers with a mantissa of 10 bits
  kBFloat16,       // in memory too, except the trained weights and per-channel numbers
};

// How many calls of Made this thread is in. In them, an error that leaves the GPU working is
// thrown; outside, every error ends the process.
inline thread_local int making = 0;

// Thrown and caught while something is made on a GPU; after that, nothing fails. Immutable.
class OutOfMemory : public std::runtime_error {
  using runtime_error::runtime_error;
};
// The same for an error of a vendor's library. Immutable.
class LibraryError : public std::runtime_error {
  using runtime_error::runtime_error;
};

// A layer whose output is its input times weights: the three products of a step. Tensors are
// n, h, w, c and weights output, height, width, input, in the precision that it was made for.
// Thread-compatible.
class Products {
 public:
  virtual ~Products() = default;
  // y := x * weight (+ bias, unless null), then max(0, ·) if ProductsOptions::relu.
  virtual void Forward(const void* x, const void* weight, const void* bias, void* y) = 0;
  virtual void InputGradient(const void* dy, const void* weight, void* dx) = 0;
  virtual void WeightGradient(const void* x, const void* dy, void* dweight) = 0;
};

// The weights move over x in windows of kernel × kernel. A linear layer has one window, as large as
// the image, and ignores kernel, stride and padding.
struct ProductsOptions {
  Shape x, y;
  int kernel = 0;
  int stride = 1;
  int padding = 0;
  bool relu = false;
  bool input_gradient = true;  // else InputGradient is never called
  Precision precision = Precision::kFloat32;
};

// Recorded work that can be repeated with a single call. Thread-compatible.
class Recording {
 public:
  virtual ~Recording() = default;
  virtual void Play() = 0;
};

// One end of a link between the GPUs of two processes. Never waits for the other end.
// Thread-compatible.
class GpuLink {
 public:
  enum class State {
    kOpening,  // the other end is not there yet
    kReady,
    kSwapping,
    kBroken,  // for good
  };
  virtual ~GpuLink() = default;
  virtual State Advance() = 0;
  // Begins to send `mine` and to receive `theirs`, while the other end does the same. Both are in
  // the GPU's memory; do not touch them until the state is kReady again. Until the other end takes
  // part, whatever frees memory of the GPU waits, so a process swaps over one link at a time. The
  // first swap also connects both ends, which takes up to seconds. REQUIRES: kReady.
  virtual void BeginSwap(const float* mine, float* theirs, size_t size) = 0;
};

// A GPU: its memory, one stream of work, and what the vendor's libraries compute. Work is done in
// the order of the calls; they may return before it is done, but Wait does not. Several devices may
// use one GPU: each can access the others' memory, but their work has no common order. An error of
// the GPU itself ends the process, since nothing works after it.
//
// A process may work on several GPUs: each call of a Device makes its GPU the current one of the
// calling thread, since the streams of one GPU take no kernels of another.
//
// Thread-compatible.
class Device {
 public:
  virtual ~Device() = default;

  // GPU memory, aligned to 256 bytes. Allocate throws OutOfMemory; Free waits for the work first.
  virtual void* Allocate(size_t bytes) = 0;
  virtual void Free(void* memory) = 0;
  virtual bool Holds(const void* memory) = 0;
  // Free and total bytes of the GPU. Thread-safe.
  virtual std::pair<size_t, size_t> Memory() const = 0;
  // A location for Reach in other processes of this machine; empty if none can reach it. REQUIRES:
  // `memory` comes from Allocate.
  virtual std::string LocationOf(void* memory) = 0;
  // The memory at such a location, for work on this device and until Leave; null if it cannot be
  // reached.
  virtual void* Reach(const std::string& location) = 0;
  virtual void Leave(void* reached) = 0;
  // A link to the process that calls Join with the text of `invitation`; null if there can be none.
  virtual std::unique_ptr<GpuLink> Invite(std::string& invitation) = 0;
  virtual std::unique_ptr<GpuLink> Join(const std::string& invitation) = 0;
  // Host memory that is copied at full speed and without waiting.
  virtual void* AllocatePinned(size_t bytes) = 0;
  virtual void FreePinned(void* memory) = 0;

  // Copies between any kinds of memory. With ordinary host memory it returns when the copy is done;
  // pinned memory must not be touched until Wait.
  virtual void Copy(const void* from, void* to, size_t bytes) = 0;
  virtual void Wait() = 0;
  // Marks where the work has got to, for Await, which waits for no more than what came before the
  // mark. There are two marks, 0 and 1.
  virtual void Mark(int mark) = 0;
  virtual void Await(int mark) = 0;
  // Does the work of this device before that of others on the same GPU. REQUIRES: none was given.
  virtual void GoFirst() {}
  virtual Stream stream() = 0;

  // Runs `work`, but only records what it asks of this device. `work` must not call Allocate, Free
  // or Wait, nor copy ordinary host memory. Null if the GPU or a library cannot record it.
  virtual std::unique_ptr<Recording> Record(const std::function<void()>& work) = 0;

  // Throw LibraryError or OutOfMemory.
  virtual std::unique_ptr<Products> MakeConvolution(const ProductsOptions& options) = 0;
  virtual std::unique_ptr<Products> MakeLinear(const ProductsOptions& options) = 0;
};

// The GPUs of one process that train together. Its work is done in order with each GPU's other
// work. Spans hold one address in each GPU's memory, beginning with the first GPU.
//
// Thread-compatible.
class GpuGroup {
 public:
  virtual ~GpuGroup() = default;
  virtual void Spread(std::span<float* const> memory,
                      size_t size) = 0;  // from the first to the others
  virtual void Sum(std::span<float* const> memory, size_t size) = 0;  // of all, into the first
};

}  // namespace grapevine::backend::cuda
