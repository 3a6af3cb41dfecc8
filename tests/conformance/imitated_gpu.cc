#include "tests/conformance/imitated_gpu.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <map>
#include <new>
#include <thread>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "worker/builtin/backend/element.h"

namespace grapevine::backend::cuda {
namespace {

constexpr std::align_val_t kAlignment{256};

// All memory that any GPU or its host has allocated: what a driver knows of.
//
// Thread-safe.
class KnownMemory {
 public:
  enum class Kind { kOrdinary, kGpu, kPinned };

  void* Allocate(size_t bytes, Kind kind) {
    auto* const memory =
        static_cast<std::byte*>(::operator new[](std::max(bytes, size_t{1}), kAlignment));
    std::memset(memory, 0xff, bytes);
    MutexLock lock(mutex_);
    blocks_[memory] = {bytes, kind};
    return memory;
  }
  // Returns how many bytes there were.
  size_t Free(void* memory) {
    MutexLock lock(mutex_);
    const auto block = blocks_.find(static_cast<const std::byte*>(memory));
    GRAPEVINE_CHECK(block != blocks_.end());
    const size_t bytes = block->second.bytes;
    blocks_.erase(block);
    ::operator delete[](memory, kAlignment);
    return bytes;
  }
  Kind KindOf(const void* memory) const {
    const auto* const at = static_cast<const std::byte*>(memory);
    MutexLock lock(mutex_);
    auto block = blocks_.upper_bound(at);
    if (block == blocks_.begin()) return Kind::kOrdinary;
    --block;
    return at < block->first + block->second.bytes ? block->second.kind : Kind::kOrdinary;
  }

 private:
  struct Block {
    size_t bytes = 0;
    Kind kind = Kind::kOrdinary;
  };
  mutable Mutex mutex_;
  std::map<const std::byte*, Block> blocks_ ABSL_GUARDED_BY(mutex_);
};

KnownMemory& Known() {
  static auto* const kMemory = new KnownMemory;
  return *kMemory;
}

// Word by word, since others may add to what is copied.
void CopyWords(const void* from, void* to, size_t bytes) {
  const auto* const source = static_cast<const uint32_t*>(from);
  auto* const target = static_cast<uint32_t*>(to);
  const size_t words = bytes / sizeof(uint32_t);
  for (size_t i = 0; i < words; ++i) {
    __atomic_store_n(target + i, __atomic_load_n(source + i, __ATOMIC_RELAXED), __ATOMIC_RELAXED);
  }
  const size_t done = words * sizeof(uint32_t);
  std::memcpy(static_cast<std::byte*>(to) + done, static_cast<const std::byte*>(from) + done,
              bytes - done);
}

// What two ends of a link share.
struct Wire {
  struct End {
    bool there = false;
    const float* mine = nullptr;  // while it swaps
    float* theirs = nullptr;
    size_t size = 0;
  };

  Mutex mutex;
  End ends[2] ABSL_GUARDED_BY(mutex);
  bool broken ABSL_GUARDED_BY(mutex) = false;
};

// Thread-compatible.
class ImitatedLink final : public GpuLink {
 public:
  ImitatedLink(std::shared_ptr<Wire> wire, int end, std::shared_ptr<LinksOfGpu> links)
      : wire_(std::move(wire)), end_(end), links_(std::move(links)) {
    links_->Add(this, [this] { return Swaps(); });
    MutexLock lock(wire_->mutex);
    wire_->ends[end_].there = true;
  }
  ~ImitatedLink() override {
    links_->Remove(this);
    {
      MutexLock lock(wire_->mutex);
      wire_->broken = true;
    }
    links_->AwaitSwaps();
  }

  State Advance() override {
    MutexLock lock(wire_->mutex);
    if (wire_->broken) return State::kBroken;
    if (!wire_->ends[0].there || !wire_->ends[1].there) return State::kOpening;
    return wire_->ends[end_].mine == nullptr ? State::kReady : State::kSwapping;
  }

  void BeginSwap(const float* mine, float* theirs, size_t size) override {
    MutexLock lock(wire_->mutex);
    Wire::End &own = wire_->ends[end_], &other = wire_->ends[1 - end_];
    own.mine = mine;
    own.theirs = theirs;
    own.size = size;
    if (other.mine == nullptr || wire_->broken) return;
    GRAPEVINE_CHECK(own.size == other.size);
    std::copy_n(own.mine, size, other.theirs);
    std::copy_n(other.mine, size, own.theirs);
    own.mine = other.mine = nullptr;
  }

 private:
  bool Swaps() const {
    MutexLock lock(wire_->mutex);
    return wire_->ends[end_].mine != nullptr;
  }

  const std::shared_ptr<Wire> wire_;
  const int end_;
  const std::shared_ptr<LinksOfGpu> links_;
};

// Does at once what GPUs would do in the order of their work. Thread-compatible.
class ImitatedGroup final : public GpuGroup {
 public:
  explicit ImitatedGroup(std::span<Device* const> devices)
      : devices_(devices.begin(), devices.end()) {}

  void Spread(std::span<float* const> memory, size_t size) override {
    for (Device* device : devices_) device->Wait();
    for (float* each : memory.subspan(1)) std::copy_n(memory[0], size, each);
  }
  void Sum(std::span<float* const> memory, size_t size) override {
    for (Device* device : devices_) device->Wait();
    for (const float* each : memory.subspan(1)) {
      for (size_t i = 0; i < size; ++i) memory[0][i] += each[i];
    }
  }

 private:
  const std::vector<Device*> devices_;
};

struct Invitations {
  Mutex mutex;
  std::map<std::string, std::shared_ptr<Wire>> wires ABSL_GUARDED_BY(mutex);
};

Invitations& Sent() {
  static auto* const kInvitations = new Invitations;
  return *kInvitations;
}

// A linear layer is a convolution whose kernel covers the image.
template <typename T>
class NaiveProducts final : public Products {
 public:
  NaiveProducts(const ProductsOptions& options, int rows, int columns, Stream stream)
      : o_(options), rows_(rows), columns_(columns), stream_(stream) {}

  void Forward(const void* x, const void* weight, const void* bias, void* y) override {
    stream_->Run([=, this] {
      std::vector<double> sums(o_.y.size());
      ForEach([&](size_t ix, size_t iw, size_t iy) { sums[iy] += At(x, ix) * At(weight, iw); });
      for (size_t i = 0; i < sums.size(); ++i) {
        if (bias != nullptr) sums[i] += At(bias, i % o_.y.c);
        static_cast<T*>(y)[i] = static_cast<float>(o_.relu ? std::max(0.0, sums[i]) : sums[i]);
      }
    });
  }

  void InputGradient(const void* dy, const void* weight, void* dx) override {
    GRAPEVINE_CHECK(o_.input_gradient);
    stream_->Run([=, this] {
      std::vector<double> sums(o_.x.size());
      ForEach([&](size_t ix, size_t iw, size_t iy) { sums[ix] += At(dy, iy) * At(weight, iw); });
      Write(sums, dx);
    });
  }

  void WeightGradient(const void* x, const void* dy, void* dweight) override {
    stream_->Run([=, this] {
      std::vector<double> sums(static_cast<size_t>(o_.y.c) * rows_ * columns_ * o_.x.c);
      ForEach([&](size_t ix, size_t iw, size_t iy) { sums[iw] += At(x, ix) * At(dy, iy); });
      Write(sums, dweight);
    });
  }

 private:
  static double At(const void* memory, size_t i) { return static_cast<const T*>(memory)[i]; }

  static void Write(const std::vector<double>& sums, void* to) {
    for (size_t i = 0; i < sums.size(); ++i) static_cast<T*>(to)[i] = static_cast<float>(sums[i]);
  }

  // Calls visit(element of x, of the weights, of y) for each product.
  template <typename Visit>
  void ForEach(Visit visit) const {
    const Shape &x = o_.x, &y = o_.y;
    for (size_t iy = 0; iy < y.size(); ++iy) {
      const size_t o = iy % y.c, pixel = iy / y.c;
      const int w = static_cast<int>(pixel % y.w), h = static_cast<int>(pixel / y.w % y.h);
      const size_t n = pixel / y.w / y.h;
      for (int kh = 0; kh < rows_; ++kh) {
        for (int kw = 0; kw < columns_; ++kw) {
          const int xh = h * o_.stride + kh - o_.padding, xw = w * o_.stride + kw - o_.padding;
          if (xh < 0 || xh >= x.h || xw < 0 || xw >= x.w) continue;
          for (int c = 0; c < x.c; ++c) {
            visit(((n * x.h + xh) * x.w + xw) * x.c + c,
                  ((o * rows_ + kh) * columns_ + kw) * x.c + c, iy);
          }
        }
      }
    }
  }

  const ProductsOptions o_;
  const int rows_, columns_;
  const Stream stream_;
};

std::unique_ptr<Products> MakeNaive(const ProductsOptions& options, int rows, int columns,
                                    Stream stream) {
  if (options.precision == Precision::kBFloat16) {
    return std::make_unique<NaiveProducts<BFloat16>>(options, rows, columns, stream);
  }
  return std::make_unique<NaiveProducts<float>>(options, rows, columns, stream);
}

}  // namespace

// Thread-compatible.
class ImitatedGpu::Tape final : public Recording {
 public:
  Tape(ImitatedGpu& gpu, std::deque<Work> work) : gpu_(gpu), work_(std::move(work)) {}
  void Play() override {
    for (const Work& work : work_) gpu_.Run(work);
  }

 private:
  ImitatedGpu& gpu_;
  const std::deque<Work> work_;
};

void LinksOfGpu::Add(const void* link, std::function<bool()> swaps) {
  MutexLock lock(mutex_);
  links_[link] = std::move(swaps);
}

void LinksOfGpu::Remove(const void* link) {
  MutexLock lock(mutex_);
  links_.erase(link);
}

bool LinksOfGpu::AnySwaps() const {
  MutexLock lock(mutex_);
  return std::ranges::any_of(links_, [](const auto& link) { return link.second(); });
}

void LinksOfGpu::AwaitSwaps() const {
  for (int i = 0; i < 20'000 && AnySwaps(); ++i) std::this_thread::sleep_for(1ms);
  GRAPEVINE_CHECK(!AnySwaps());
}

ImitatedGpu::~ImitatedGpu() { Wait(); }

void* ImitatedGpu::Allocate(size_t bytes) {
  GRAPEVINE_CHECK(tape_ == nullptr);
  if (bytes > free_) throw OutOfMemory("the imitated GPU is full");
  free_ -= bytes;
  return Known().Allocate(bytes, KnownMemory::Kind::kGpu);
}

void ImitatedGpu::Free(void* memory) {
  links_->AwaitSwaps();
  Wait();
  free_ += Known().Free(memory);
}

bool ImitatedGpu::Holds(const void* memory) {
  return Known().KindOf(memory) == KnownMemory::Kind::kGpu;
}

std::unique_ptr<GpuGroup> GroupImitated(std::span<Device* const> devices) {
  return std::make_unique<ImitatedGroup>(devices);
}

std::string ImitatedGpu::LocationOf(void* memory) {
  return std::to_string(reinterpret_cast<uintptr_t>(memory));
}

void* ImitatedGpu::Reach(const std::string& location) {
  // NOLINTNEXTLINE(performance-no-int-to-ptr): the location is an address in this process
  auto* const memory = reinterpret_cast<void*>(std::strtoull(location.c_str(), nullptr, 10));
  return Holds(memory) ? memory : nullptr;
}

void ImitatedGpu::Leave(void*) { Wait(); }

std::unique_ptr<GpuLink> ImitatedGpu::Invite(std::string& invitation) {
  auto wire = std::make_shared<Wire>();
  MutexLock lock(Sent().mutex);
  invitation = std::to_string(Sent().wires.size());
  Sent().wires[invitation] = wire;
  return std::make_unique<ImitatedLink>(std::move(wire), 0, links_);
}

std::unique_ptr<GpuLink> ImitatedGpu::Join(const std::string& invitation) {
  MutexLock lock(Sent().mutex);
  const auto found = Sent().wires.find(invitation);
  if (found == Sent().wires.end()) return nullptr;
  return std::make_unique<ImitatedLink>(found->second, 1, links_);
}

void* ImitatedGpu::AllocatePinned(size_t bytes) {
  return Known().Allocate(bytes, KnownMemory::Kind::kPinned);
}

void ImitatedGpu::FreePinned(void* memory) {
  Wait();
  Known().Free(memory);
}

void ImitatedGpu::Copy(const void* from, void* to, size_t bytes) {
  const bool ordinary = Known().KindOf(from) == KnownMemory::Kind::kOrdinary ||
                        Known().KindOf(to) == KnownMemory::Kind::kOrdinary;
  Run([=] { CopyWords(from, to, bytes); });
  if (ordinary) Wait();
}

void ImitatedGpu::Wait() {
  GRAPEVINE_CHECK(tape_ == nullptr);
  while (!queue_.empty()) {
    queue_.front()();
    queue_.pop_front();
  }
}

void ImitatedGpu::Mark(int mark) {
  reached_[mark] = false;
  queue_.push_back([this, mark] { reached_[mark] = true; });
}

// Does no more than it has to, so that what is touched too early shows.
void ImitatedGpu::Await(int mark) {
  while (!reached_[mark]) {
    queue_.front()();
    queue_.pop_front();
  }
}

std::unique_ptr<Recording> ImitatedGpu::Record(const std::function<void()>& work) {
  std::deque<Work> recorded;
  tape_ = &recorded;
  work();
  tape_ = nullptr;
  return std::make_unique<Tape>(*this, std::move(recorded));
}

std::unique_ptr<Products> ImitatedGpu::MakeConvolution(const ProductsOptions& options) {
  return MakeNaive(options, options.kernel, options.kernel, this);
}

std::unique_ptr<Products> ImitatedGpu::MakeLinear(const ProductsOptions& options) {
  return MakeNaive(options, options.x.h, options.x.w, this);
}

}  // namespace grapevine::backend::cuda
