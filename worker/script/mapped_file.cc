#include "worker/script/mapped_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace grapevine::script {

std::shared_ptr<MappedFile> MappedFile::Make(size_t bytes) {
  const int file = memfd_create("grapevine", MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (file < 0) return nullptr;
  if (ftruncate(file, static_cast<off_t>(bytes)) != 0) {
    close(file);
    return nullptr;
  }
  return Map(file);
}

std::shared_ptr<MappedFile> MappedFile::Map(int file) {
  std::shared_ptr<MappedFile> mapped(new MappedFile(file));
  struct stat found{};
  // If the file could still be shortened, reading past its new end would kill this process.
  if (fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW) != 0 || fstat(file, &found) != 0 ||
      found.st_size <= 0) {
    return nullptr;
  }
  const auto size = static_cast<size_t>(found.st_size);
  void* const memory = mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (memory == MAP_FAILED) return nullptr;
  mapped->memory_ = static_cast<std::byte*>(memory);
  mapped->size_ = size;
  return mapped;
}

MappedFile::~MappedFile() {
  if (memory_ != nullptr) munmap(memory_, size_);
  close(file_);
}

}  // namespace grapevine::script
