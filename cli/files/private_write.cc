#include "cli/files/private_write.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "fmt/format.h"

namespace grapevine::files {
namespace {

absl::Status ReplaceFile(const std::string& file, std::string_view text, bool is_secret) {
  std::error_code ignored;  // the file then cannot be made
  std::filesystem::create_directories(std::filesystem::path(file).parent_path(), ignored);
  constexpr std::string_view kSuffix = ".draft";  // by which run_deletion.cc knows the file
  std::string draft = fmt::format("{}.XXXXXX{}", file, kSuffix);
  const int fd = mkostemps(draft.data(), kSuffix.size(), O_CLOEXEC);
  const bool would_leak = fd >= 0 && is_secret && OthersCanRead(draft);
  bool written = fd >= 0 && !would_leak;
  while (written && !text.empty()) {
    const ssize_t bytes = write(fd, text.data(), text.size());
    written = bytes > 0;
    if (written) text.remove_prefix(static_cast<size_t>(bytes));
  }
  if (written) fdatasync(fd);  // else a power failure may leave it empty; not all volumes can
  if (fd >= 0) written = close(fd) == 0 && written;
  if (written && rename(draft.c_str(), file.c_str()) == 0) return absl::OkStatus();
  const int error = errno;
  if (fd >= 0) unlink(draft.c_str());
  if (would_leak) return absl::PermissionDeniedError("other users could read " + file);
  return absl::UnavailableError(
      fmt::format("{} cannot be written: {}", file, std::strerror(error)));
}

}  // namespace

bool OthersCanRead(const std::string& file) {
  struct stat found{};
  return stat(file.c_str(), &found) != 0 || (found.st_mode & (S_IRGRP | S_IROTH)) != 0;
}

absl::Status WritePrivately(const std::string& file, std::string_view text) {
  return ReplaceFile(file, text, /*is_secret=*/false);
}

absl::Status WriteSecret(const std::string& file, std::string_view text) {
  return ReplaceFile(file, text, /*is_secret=*/true);
}

}  // namespace grapevine::files
