#include "cli/local/memory_file.h"

#include <sys/mman.h>
#include <unistd.h>

#include <filesystem>

#include "base/check.h"
#include "fmt/format.h"

namespace grapevine::local {

MemoryFile::MemoryFile(const std::string& text) : fd_(memfd_create("grapevine", MFD_CLOEXEC)) {
  GRAPEVINE_CHECK(fd_ >= 0 && write(fd_, text.data(), text.size()) == std::ssize(text));
}

MemoryFile::~MemoryFile() { close(fd_); }

// Not by getpid: /proc may be that of an outer PID namespace.
std::string MemoryFile::path() const {
  std::error_code ignored;
  return fmt::format("/proc/{}/fd/{}",
                     std::filesystem::read_symlink("/proc/self", ignored).string(), fd_);
}

}  // namespace grapevine::local
