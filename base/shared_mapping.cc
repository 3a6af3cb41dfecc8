#include "base/shared_mapping.h"

#include <sys/mman.h>

#include <algorithm>
#include <cstdint>
#include <map>

#include "base/mutex.h"

namespace grapevine {
namespace {

// A page fault may map other pages too, but only within an aligned block of this size.
constexpr uintptr_t kFaultBlockBytes = 2 << 20;

// DropPages needs them because it would zero any other memory.
struct SharedMappings {
  Mutex mutex;
  std::map<uintptr_t, std::byte*> by_end ABSL_GUARDED_BY(mutex);
};

SharedMappings& Mappings() {
  static auto* const kMappings = new SharedMappings;
  return *kMappings;
}

uintptr_t AddressOf(const std::byte* byte) { return reinterpret_cast<uintptr_t>(byte); }

}  // namespace

std::span<std::byte> MapShared(int file, size_t bytes) {
  void* const memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (memory == MAP_FAILED) return {};
  const std::span mapping(static_cast<std::byte*>(memory), bytes);
  SharedMappings& all = Mappings();
  MutexLock lock(all.mutex);
  all.by_end[AddressOf(mapping.data()) + bytes] = mapping.data();
  return mapping;
}

void Unmap(std::span<std::byte> mapping) {
  SharedMappings& all = Mappings();
  if (MutexLock lock(all.mutex);
      all.by_end.erase(AddressOf(mapping.data()) + mapping.size()) == 0) {
    return;
  }
  munmap(mapping.data(), mapping.size());
}

void DropPages(std::span<const std::byte> piece) {
  const uintptr_t at = AddressOf(piece.data());
  SharedMappings& all = Mappings();
  MutexLock lock(all.mutex);
  const auto found = all.by_end.upper_bound(at);
  if (found == all.by_end.end() || at < AddressOf(found->second)) return;
  const uintptr_t base = AddressOf(found->second);
  // The next piece needs the block in which this one ends.
  const uintptr_t begin = std::max(base, at & -kFaultBlockBytes);
  const uintptr_t end = (at + piece.size()) & -kFaultBlockBytes;
  if (begin < end) madvise(found->second + (begin - base), end - begin, MADV_DONTNEED);
}

}  // namespace grapevine
