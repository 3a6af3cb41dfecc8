#include "worker/links/host_link.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <fstream>
#include <new>
#include <system_error>

#include "base/clock.h"
#include "fmt/format.h"
#include "worker/links/shared_memory.h"

namespace grapevine::links {
namespace {

constexpr size_t kPieceElements = 1 << 16;
// Pieces of one end that may wait for the other. Those of both ends fit into an L2 cache.
constexpr uint32_t kSlots = 4;
// Pieces mixed in one Advance, which then takes some milliseconds: between two calls the thread
// answers other peers. With 16, an exchange of 100 MiB took half as long again.
constexpr uint32_t kPiecesAtOnce = 64;
// How long to wait for an end that is slightly behind.
constexpr Duration kTimeout = 1ms;

// Counts pieces since the link was opened. Both ends number them alike.
class Counter {
 public:
  uint32_t get() const { return count_.load(std::memory_order_acquire); }
  void Set(uint32_t count) {
    count_.store(count, std::memory_order_release);
    syscall(SYS_futex, &count_, FUTEX_WAKE, 1, nullptr, nullptr, 0);
  }
  // Waits until the count differs from `seen`, for kTimeout at most. Returns whether it does.
  bool Passes(uint32_t seen) {
    if (get() != seen) return true;
    const timespec timeout{.tv_sec = 0, .tv_nsec = kTimeout.count()};
    syscall(SYS_futex, &count_, FUTEX_WAIT, seen, &timeout, nullptr, 0);
    return get() != seen;
  }

 private:
  std::atomic<uint32_t> count_ = 0;
  static_assert(std::atomic<uint32_t>::is_always_lock_free);
};

// What one end writes and both read.
struct alignas(64) End {
  Counter published, mixed;
  alignas(64) float pieces[kSlots][kPieceElements];
};

struct Shared {
  std::atomic<uint32_t> joined = 0;
  End ends[2];
};

// Lives on one thread.
class HostLink final : public Link {
 public:
  // `end`: 0 at the end that made the memory, 1 at the one that opened it.
  HostLink(store::ParameterStore& store, std::unique_ptr<SharedMemory> memory, int end)
      : store_(store),
        memory_(std::move(memory)),
        shared_(end == 0 ? *new (memory_->get()) Shared
                         : *std::launder(reinterpret_cast<Shared*>(memory_->get()))),
        own_(shared_.ends[end]),
        peer_(shared_.ends[1 - end]) {
    if (end == 1) shared_.joined.store(1, std::memory_order_release);
  }

  std::string name() const { return memory_->name(); }

  State Advance() override {
    if (shared_.joined.load(std::memory_order_acquire) == 0) return State::kOpening;
    for (const uint32_t begin = mixed_; mixed_ != end_;) {
      if (mixed_ - begin == kPiecesAtOnce) return State::kAveraging;
      // Otherwise the two ends do not agree on which piece is next.
      if (published_ - peer_.mixed.get() > kSlots || peer_.published.get() - mixed_ > kSlots) {
        return State::kBroken;
      }
      while (published_ != end_ && HasSlot() && IsAllowed()) Publish();
      // Both ends' pieces must be there. Our own may still wait for a slot.
      if (!peer_.published.Passes(mixed_)) return State::kAveraging;
      if (published_ != mixed_) {
        Mix();
      } else if (!HasSlot() && !peer_.mixed.Passes(published_ - kSlots)) {
        return State::kAveraging;
      }
    }
    return State::kReady;
  }

  void BeginAverage(const Averaging& terms) override {
    terms_ = terms;
    sums_ = {};
    mixed_elements_ = 0;
    to_publish_ = to_mix_ = PieceAt(0);
    for (wire::Range piece = to_publish_; piece.elements > 0; piece = Next(piece)) ++end_;
  }

  void Allow(size_t elements) override { allowed_ = elements; }
  size_t mixed() const override { return mixed_elements_; }
  wire::MixResult sums() const override { return sums_; }

 private:
  wire::Range PieceAt(size_t offset) const { return store_.grid().PieceAt(offset, kPieceElements); }
  wire::Range Next(const wire::Range& piece) const {
    const size_t end = piece.offset + piece.elements;
    const bool momentum_begins = terms_.momentum && !piece.of_momentum && end == store_.elements();
    wire::Range next = PieceAt(momentum_begins ? 0 : end);
    next.of_momentum = piece.of_momentum || momentum_begins;
    return next;
  }

  // Whether a slot is free, because both ends have mixed the piece in it.
  bool HasSlot() const {
    return published_ - mixed_ < kSlots && published_ - peer_.mixed.get() < kSlots;
  }

  bool IsAllowed() const {
    return to_publish_.offset < allowed_ || peer_.published.get() - mixed_ > published_ - mixed_;
  }

  void Publish() {
    const std::span slot = std::span(own_.pieces[published_ % kSlots]).first(to_publish_.elements);
    to_publish_.predicted = terms_.predicted;
    store_.Encode(to_publish_, api::Encoding::kFloat32, std::as_writable_bytes(slot));
    to_publish_ = Next(to_publish_);
    own_.published.Set(++published_);
  }

  void Mix() {
    const size_t size = to_mix_.elements;
    const auto own = std::as_bytes(std::span(own_.pieces[mixed_ % kSlots]).first(size));
    const auto peer = std::as_bytes(std::span(peer_.pieces[mixed_ % kSlots]).first(size));
    const wire::MixResult sums = store_.Mix(to_mix_, api::Encoding::kFloat32, own, {&peer, 1});
    sums_.distance_sq += sums.distance_sq;
    sums_.norm_sq += sums.norm_sq;
    mixed_elements_ += size;
    to_mix_ = Next(to_mix_);
    own_.mixed.Set(++mixed_);
  }

  store::ParameterStore& store_;
  const std::unique_ptr<SharedMemory> memory_;
  Shared& shared_;
  End& own_;
  End& peer_;
  // Counted as in Counter. Pieces before end_ are to be mixed.
  uint32_t published_ = 0, mixed_ = 0, end_ = 0;
  Averaging terms_;
  wire::Range to_publish_, to_mix_;
  size_t allowed_ = SIZE_MAX;
  size_t mixed_elements_ = 0;
  wire::MixResult sums_;
};

}  // namespace

std::string BootId() {
  std::string id;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> id;
  return id;
}

std::string HostLinkMaker::Location() const {
  std::error_code ignored;
  const auto processes = std::filesystem::read_symlink("/proc/self/ns/pid", ignored);
  // A process cannot open the memory of one in another user namespace, such as another container.
  const auto users = std::filesystem::read_symlink("/proc/self/ns/user", ignored);
  return fmt::format("host {} {} {}", BootId(), processes.string(), users.string());
}

std::unique_ptr<Link> HostLinkMaker::Invite(std::string_view location, std::string& invitation) {
  if (location != Location()) return nullptr;
  auto memory = SharedMemory::Make(sizeof(Shared));
  if (memory == nullptr) return nullptr;
  auto link = std::make_unique<HostLink>(store_, std::move(memory), 0);
  invitation = link->name();
  return link;
}

std::unique_ptr<Link> HostLinkMaker::Join(std::string_view invitation) {
  auto memory = SharedMemory::Open(invitation, sizeof(Shared));
  if (memory == nullptr) return nullptr;
  return std::make_unique<HostLink>(store_, std::move(memory), 1);
}

}  // namespace grapevine::links
