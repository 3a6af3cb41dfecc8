#include "base/shared_mapping.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <vector>

#include "gtest/gtest.h"

namespace grapevine {
namespace {

constexpr size_t kMappedBytes = 32 << 20;

size_t ResidentSharedBytes() {
  std::ifstream status("/proc/self/smaps");
  std::string word;
  while (status >> word && !word.contains("shared-mapping-test")) {
  }
  while (status >> word && word != "Rss:") {
  }
  size_t kibibytes = 0;
  status >> kibibytes;
  return kibibytes << 10;
}

TEST(SharedMapping, APassLeavesFewPagesResidentAndKeepsTheContent) {
  const int file = memfd_create("shared-mapping-test", MFD_CLOEXEC);
  ASSERT_EQ(ftruncate(file, kMappedBytes), 0);
  const std::span<std::byte> mapping = MapShared(file, kMappedBytes);
  close(file);
  ASSERT_EQ(mapping.size(), kMappedBytes);
  constexpr size_t kPiece = 100'001;
  for (size_t at = 0; at < kMappedBytes; at += kPiece) {
    const std::span piece = mapping.subspan(at, std::min(kPiece, kMappedBytes - at));
    std::ranges::fill(piece, std::byte{7});
    DropPages(piece);
  }
  EXPECT_LE(ResidentSharedBytes(), 2u << 20);
  EXPECT_EQ(std::ranges::count(mapping, std::byte{7}), std::ssize(mapping));
  EXPECT_EQ(ResidentSharedBytes(), kMappedBytes);
  Unmap(mapping);
}

TEST(SharedMapping, OtherMemoryKeepsItsContent) {
  const std::vector<std::byte> memory(kMappedBytes, std::byte{7});
  DropPages(memory);
  EXPECT_EQ(std::ranges::count(memory, std::byte{7}), std::ssize(memory));
}

TEST(SharedMapping, IsEmptyOnFailure) { EXPECT_TRUE(MapShared(-1, 1).empty()); }

}  // namespace
}  // namespace grapevine
