#include "cli/local/private_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include "base/check.h"
#include "fmt/format.h"

namespace grapevine::local {
namespace {

// Mounted buckets and Windows shares may ignore a file's mode, or refuse to resize it.
bool IsPrivateAndResizable(int fd) {
  struct stat found{};
  return fstat(fd, &found) == 0 && (found.st_mode & (S_IRWXG | S_IRWXO)) == 0 &&
         ftruncate(fd, 1) == 0 && ftruncate(fd, 0) == 0;
}

// Closes `fd`, which is of the new file `path`. Deletes the file if it fails.
bool Fill(int fd, const std::string& path, std::string_view text) {
  const bool written =
      IsPrivateAndResizable(fd) && write(fd, text.data(), text.size()) == std::ssize(text);
  if (close(fd) == 0 && written) return true;
  unlink(path.c_str());
  return false;
}

// Returns the path; empty if it fails.
std::string CreatePrivateFile(const std::string& folder, std::string_view name,
                              std::string_view text) {
  if (folder.empty()) return "";
  std::error_code error;
  std::string path = std::filesystem::absolute(fmt::format("{}/.XXXXXX-{}", folder, name), error);
  const int fd = error ? -1 : mkostemps(path.data(), static_cast<int>(name.size()) + 1, O_CLOEXEC);
  return fd >= 0 && Fill(fd, path, text) ? path : "";
}

}  // namespace

PrivateFile::PrivateFile(std::string_view name, std::string_view text,
                         const std::vector<Folder>& folders)
    : text_(text) {
  for (const Folder& folder : folders) {
    path_ = CreatePrivateFile(folder(), name, text);
    if (!path_.empty()) return;
  }
  memory_fd_ = memfd_create("grapevine", MFD_CLOEXEC);
  GRAPEVINE_CHECK(memory_fd_ >= 0 &&
                  write(memory_fd_, text.data(), text.size()) == std::ssize(text));
  // Not by getpid: /proc may be that of an outer PID namespace.
  std::error_code ignored;
  path_ = fmt::format("/proc/{}/fd/{}",
                      std::filesystem::read_symlink("/proc/self", ignored).string(), memory_fd_);
}

void PrivateFile::Restore() const {
  std::error_code ignored;  // open then fails
  std::filesystem::create_directories(std::filesystem::path(path_).parent_path(), ignored);
  const int fd = open(path_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR);
  if (fd >= 0) Fill(fd, path_, text_);
}

PrivateFile::~PrivateFile() {
  if (memory_fd_ >= 0) {
    close(memory_fd_);
  } else {
    unlink(path_.c_str());
  }
}

}  // namespace grapevine::local
