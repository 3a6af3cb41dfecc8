#include "worker/links/shared_memory.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <charconv>
#include <cstdint>
#include <cstring>
#include <random>
#include <vector>

#include "fmt/format.h"

namespace grapevine::links {
namespace {

constexpr size_t kPage = 4096;

// Random. Tells the process that opens the memory that it is the right one.
struct Token {
  uint64_t words[2];
};

std::string ToText(const Token& token) {
  return fmt::format("{:016x}{:016x}", token.words[0], token.words[1]);
}

}  // namespace

std::unique_ptr<SharedMemory> SharedMemory::Make(size_t bytes) {
  const int file = memfd_create("grapevine", MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (file < 0) return nullptr;
  std::unique_ptr<SharedMemory> made(new SharedMemory(file, bytes));
  // Sealed, so that nobody can shorten it while the other process has it mapped.
  if (ftruncate(file, static_cast<off_t>(kPage + bytes)) != 0 ||
      fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0 || !made->Map()) {
    return nullptr;
  }
  std::random_device random;
  Token token;
  for (uint64_t& word : token.words) word = uint64_t{random()} << 32 | random();
  std::memcpy(made->mapping_, &token, sizeof token);
  return made;
}

std::unique_ptr<SharedMemory> SharedMemory::Open(std::string_view name, size_t bytes) {
  // PROCESS FILE TOKEN
  int numbers[2];
  for (int& number : numbers) {
    const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), number);
    if (error != std::errc() || number <= 0 || end == name.data() + name.size() || *end != ' ') {
      return nullptr;
    }
    name.remove_prefix(end + 1 - name.data());
  }
  const std::string path = fmt::format("/proc/{}/fd/{}", numbers[0], numbers[1]);
  struct stat found{};
  // Opening something other than a regular file may block or have side effects.
  if (stat(path.c_str(), &found) != 0 || !S_ISREG(found.st_mode)) return nullptr;
  const int file = open(path.c_str(), O_RDWR | O_CLOEXEC);
  if (file < 0) return nullptr;
  std::unique_ptr<SharedMemory> opened(new SharedMemory(file, bytes));
  const int seals = fcntl(file, F_GET_SEALS);
  if (seals < 0 || (seals & F_SEAL_SHRINK) == 0 || fstat(file, &found) != 0 ||
      found.st_size != static_cast<off_t>(kPage + bytes) || !opened->Map()) {
    return nullptr;
  }
  Token token;
  std::memcpy(&token, opened->mapping_, sizeof token);
  return ToText(token) == name ? std::move(opened) : nullptr;
}

bool SharedMemory::Map() {
  void* const mapping =
      mmap(nullptr, kPage + bytes_, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, file_, 0);
  if (mapping == MAP_FAILED) return false;
  mapping_ = static_cast<std::byte*>(mapping);
  memory_ = mapping_ + kPage;
  return true;
}

SharedMemory::~SharedMemory() {
  if (mapping_ != nullptr) munmap(mapping_, kPage + bytes_);
  close(file_);
}

std::string SharedMemory::name() const {
  Token token;
  std::memcpy(&token, mapping_, sizeof token);
  return fmt::format("{} {} {}", getpid(), file_, ToText(token));
}

}  // namespace grapevine::links
