#include "worker/script/mapped_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <expected>
#include <string>

#include "base/log.h"
#include "base/shared_mapping.h"

namespace grapevine::script {
namespace {

constexpr size_t kLeastBytesOnDisk = 32 << 20;

// Returns the descriptor, or an errno.
std::expected<int, int> ReserveTemporaryFile(const std::string& folder, size_t bytes) {
  struct statvfs disk{};
  if (statvfs(folder.c_str(), &disk) != 0) return std::unexpected(errno);
  if (disk.f_bavail * disk.f_frsize < bytes + std::max(bytes, disk.f_blocks * disk.f_frsize / 10)) {
    return std::unexpected(ENOSPC);
  }
  std::string path = folder + "/grapevine-XXXXXX";
  const int file = mkostemp(path.data(), O_CLOEXEC);
  if (file < 0) return std::unexpected(errno);
  unlink(path.c_str());
  const int error = posix_fallocate(file, 0, static_cast<off_t>(bytes));
  if (error == 0) return file;
  close(file);
  return std::unexpected(error);
}

}  // namespace

std::shared_ptr<MappedFile> MappedFile::Make(size_t bytes) {
  const int file = memfd_create("grapevine", MFD_CLOEXEC | MFD_ALLOW_SEALING);
  if (file < 0) return nullptr;
  if (ftruncate(file, static_cast<off_t>(bytes)) != 0) {
    close(file);
    return nullptr;
  }
  return Map(file);
}

std::shared_ptr<MappedFile> MappedFile::MakeForState(size_t bytes) {
  const char* const folder = std::getenv("GRAPEVINE_STATE_FOLDER");
  if (bytes < kLeastBytesOnDisk || folder == nullptr || *folder == '\0') return Make(bytes);
  const std::expected<int, int> file = ReserveTemporaryFile(folder, bytes);
  if (file) return Map(*file);
  LogWarn(
      "a state of {} bytes is kept in memory, because a temporary file cannot be made in {} ({}); "
      "set GRAPEVINE_STATE_FOLDER to a folder on a local disk with enough space",
      bytes, folder, std::strerror(file.error()));
  return Make(bytes);
}

std::shared_ptr<MappedFile> MappedFile::Map(int file) {
  std::shared_ptr<MappedFile> mapped(new MappedFile(file));
  struct stat found{};
  // If the file could still be shortened, reading past its new end would kill this process. Files
  // on a disk have no seals, but only the script has another descriptor for them.
  if (fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW) != 0 && errno != EINVAL) return nullptr;
  if (fstat(file, &found) != 0 || found.st_size <= 0) return nullptr;
  mapped->bytes_ = MapShared(file, static_cast<size_t>(found.st_size));
  return mapped->bytes_.empty() ? nullptr : mapped;
}

MappedFile::~MappedFile() {
  Unmap(bytes_);
  close(file_);
}

}  // namespace grapevine::script
