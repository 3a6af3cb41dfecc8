#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <filesystem>
#include <string>
#include <system_error>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/cord.h"
#include "base/clock.h"

namespace grapevine {

// Reading from a volume that may fail for a moment, such as NFS or a mounted bucket.

inline constexpr char kReadDeniedPayload[] = "grapevine.dev/read-denied";

// NotFound if the volume says that there is no such file. Every other errno becomes Unavailable: it
// tells nothing about the file.
inline absl::Status VolumeReadError(int error, const std::string& what) {
  const std::string message = what + ": " + std::generic_category().message(error);
  if (error == ENOENT || error == ENOTDIR) return absl::NotFoundError(message);
  absl::Status status = absl::UnavailableError(message);
  if (error == EACCES || error == EPERM) status.SetPayload(kReadDeniedPayload, absl::Cord());
  return status;
}

// Whether it is a VolumeReadError for lack of permission, as in a folder that may only be written.
inline bool IsReadDenied(const absl::Status& status) {
  return status.GetPayload(kReadDeniedPayload).has_value();
}

// All entries of the folder or a VolumeReadError, never only some of them.
inline absl::StatusOr<std::vector<std::filesystem::path>> ListFolder(
    const std::filesystem::path& folder) {
  std::vector<std::filesystem::path> files;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    files.push_back(entry->path());
  }
  if (error) return VolumeReadError(error.value(), "cannot list " + folder.string());
  return files;
}

// The file's content or a VolumeReadError, never only a part of it.
inline absl::StatusOr<std::string> ReadWholeFile(const std::string& path) {
  const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  int error = fd < 0 ? errno : 0;
  std::string text;
  std::array<char, 4096> piece{};
  while (error == 0) {
    const ssize_t got = read(fd, piece.data(), piece.size());
    if (got == 0) break;
    if (got > 0) {
      text.append(piece.data(), static_cast<size_t>(got));
    } else if (errno != EINTR) {
      error = errno;
    }
  }
  if (fd >= 0) close(fd);
  if (error != 0) return VolumeReadError(error, "cannot read " + path);
  return text;
}

// Calls `attempt`, which returns a Status or StatusOr, until its result is not Unavailable: at most
// four times in about two seconds.
template <typename Attempt>
auto RetryWhileUnavailable(const Attempt& attempt) {
  auto result = attempt();
  for (const Duration pause : {100ms, 400ms, 1600ms}) {
    if constexpr (requires { result.status(); }) {
      if (!absl::IsUnavailable(result.status())) break;
    } else {
      if (!absl::IsUnavailable(result)) break;
    }
    std::this_thread::sleep_for(pause);
    result = attempt();
  }
  return result;
}

}  // namespace grapevine
