#include "worker/checkpoint/file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <optional>
#include <random>
#include <regex>
#include <utility>

#include "base/log.h"
#include "base/volume_read.h"

namespace grapevine::checkpoint {
namespace {

// An empty file in a job's folder, which spares later writers a temporary file.
constexpr const char* kCannotRename = ".cannot-rename";

absl::Status StatusOf(int error, std::string_view what) {
  const std::string message = fmt::format("{}: {}", what, std::strerror(error));
  switch (error) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
      return absl::ResourceExhaustedError(message);
    case ENOENT:
    case ENODEV:
    case ENXIO:
    case ESTALE:    // the server of a network file system no longer knows it
    case ENOTCONN:  // a file system in user space has died
      return absl::NotFoundError(message);
    case EACCES:
    case EPERM:
    case EROFS:
      return absl::PermissionDeniedError(message);
    default:
      return absl::UnavailableError(message);
  }
}

absl::Status ReadError(const std::string& file, const char* what) {
  const int error = errno;
  return VolumeReadError(error, fmt::format("{}: {}", file, what));
}

// Returns an errno, or 0. std::filesystem::create_directories would drop an error of examining a
// parent, and report that it is missing.
int CreateFolders(const std::filesystem::path& folder) {
  struct stat status = {};
  if (stat(folder.c_str(), &status) == 0) return S_ISDIR(status.st_mode) ? 0 : ENOTDIR;
  if (errno != ENOENT || !folder.has_relative_path()) return errno;
  if (const int error = CreateFolders(folder.parent_path()); error != 0) return error;
  return mkdir(folder.c_str(), 0777) == 0 || errno == EEXIST ? 0 : errno;
}

// Makes the names in it permanent. Some file systems, such as VirtualBox's shared folders, can only
// flush files and return EINVAL for a folder: there is nothing to wait for. A folder that may only
// be written cannot be flushed.
absl::Status FlushFolder(const std::string& path) {
  const File folder(path, O_RDONLY | O_DIRECTORY);
  if (!folder.is_open() && (errno == EACCES || errno == EPERM)) return absl::OkStatus();
  if (!folder.is_open()) return StatusOf(errno, "cannot open its directory");
  if (fsync(folder.fd()) == 0 || errno == EINVAL || errno == EOPNOTSUPP) return absl::OkStatus();
  return StatusOf(errno, "cannot sync its directory");
}

// Checks the header, the size and the last byte. Reading all tensors would double the traffic of a
// large checkpoint, and on most volumes would only read this node's cache.
absl::Status CheckComplete(const std::string& path) {
  const File file(path, O_RDONLY | O_NONBLOCK);
  const auto contents = ReadContents(path, file);
  if (!contents.ok()) return contents.status();
  char last = 0;
  return file.Read(contents->tensors_at + contents->tensor_bytes - 1, {&last, 1});
}

// For a file that may not be read. Succeeds if it may not be examined either.
absl::Status CheckNotEmpty(const std::string& path) {
  struct stat status = {};
  if (stat(path.c_str(), &status) != 0) {
    const absl::Status error = ReadError(path, "examining");
    return IsReadDenied(error) ? absl::OkStatus() : error;
  }
  if (status.st_size > 0) return absl::OkStatus();
  return absl::InvalidArgumentError("0 bytes, too short for a checkpoint");
}

// Also retries if the file is missing: a bucket may show a new one only after a moment.
absl::Status ReadBack(const std::string& path) {
  const absl::Status read = RetryWhileUnavailable([&]() -> absl::Status {
    absl::Status status = CheckComplete(path);
    if (absl::IsNotFound(status)) return absl::UnavailableError(status.message());
    return status;
  });
  return IsReadDenied(read) ? CheckNotEmpty(path) : read;
}

// Without the file's name, like all errors of writing.
absl::Status ReadBackError(const std::string& path, const absl::Status& why) {
  std::string cause(why.message());
  if (cause.starts_with(path + ": ")) cause.erase(0, path.size() + 2);
  return absl::UnavailableError("reading it back: " + cause);
}

// Removes the file on failure.
absl::Status WriteAndClose(const std::string& path, File& file, const Writer& write) {
  if (!file.is_open()) return StatusOf(errno, "creating");
  absl::Status status = write(file);
  status.Update(file.Close());
  if (!status.ok()) unlink(path.c_str());
  return status;
}

// A rename can succeed and lose the data: Mountpoint for Amazon S3 does that on MinIO.
absl::Status RenameAndReadBack(const std::string& temporary, const std::string& path) {
  absl::Status status = RetryWhileUnavailable([&] {
    if (rename(temporary.c_str(), path.c_str()) == 0) return absl::OkStatus();
    const bool never = errno == ENOSYS || errno == EOPNOTSUPP || errno == EXDEV;
    const absl::Status error = StatusOf(errno, "renaming");
    return absl::Status(never ? absl::StatusCode::kUnimplemented : absl::StatusCode::kUnavailable,
                        error.message());
  });
  if (!status.ok()) return status;
  status = ReadBack(path);
  return status.ok() ? status : ReadBackError(path, status);
}

// Readers know a file that was not written to its end, since its header says how long it is.
absl::Status Overwrite(const std::string& path, const Writer& write) {
  constexpr int kFlags = O_WRONLY | O_CREAT | O_TRUNC;
  std::optional<File> file(std::in_place, path, kFlags);
  // Object storage may be allowed to delete a file, but not to overwrite it.
  if (!file->is_open() && errno == EPERM) {
    if (unlink(path.c_str()) != 0) return StatusOf(EPERM, "creating");
    file.emplace(path, kFlags);
  }
  return WriteAndClose(path, *file, write);
}

absl::Status OverwriteAndReadBack(const std::string& path, const Writer& write) {
  absl::Status status = Overwrite(path, write);
  if (!status.ok()) return status;
  status = ReadBack(path);
  if (absl::IsInvalidArgument(status)) unlink(path.c_str());
  return status.ok() ? status : ReadBackError(path, status);
}

// An earlier file of this name may be the job's only checkpoint. Then a copy of the new one is
// written first, under a name that readers find too.
absl::Status WriteInPlace(const std::string& path, const Writer& write) {
  const absl::Status earlier = RetryWhileUnavailable([&] { return CheckComplete(path); });
  if (absl::IsNotFound(earlier) || absl::IsInvalidArgument(earlier)) {
    return OverwriteAndReadBack(path, write);
  }
  const std::string copy = std::filesystem::path(TemporaryName(path))
                               .replace_extension(std::filesystem::path(path).extension());
  absl::Status status = OverwriteAndReadBack(copy, write);
  if (status.ok()) status = OverwriteAndReadBack(path, write);
  if (status.ok()) unlink(copy.c_str());
  return status;
}

// Writes in place if the rename does not work.
absl::Status WriteAndRename(const std::string& path, const std::string& mark, const Writer& write) {
  const std::string temporary = TemporaryName(path);
  File file(temporary, O_WRONLY | O_CREAT | O_EXCL);
  absl::Status status = WriteAndClose(temporary, file, write);
  if (!status.ok()) return status;
  status = RenameAndReadBack(temporary, path);
  if (status.ok()) return status;
  LogWarn("{}: {}; checkpoints are written under their final names from now on", path,
          std::string(status.message()));
  CreateEmpty(mark).IgnoreError();  // without it, the next checkpoint only takes longer
  status = WriteInPlace(path, write);
  if (status.ok()) unlink(temporary.c_str());  // until then, it may be the only copy of the model
  return status;
}

}  // namespace

File::File(const std::string& path, int flags)
    : path_(path), fd_(open(path.c_str(), flags | O_CLOEXEC, 0644)) {}

File::~File() {
  if (fd_ >= 0) close(fd_);
}

absl::Status File::Write(std::span<const char> bytes) const {
  while (!bytes.empty()) {
    const ssize_t written = write(fd_, bytes.data(), bytes.size());
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return StatusOf(errno, "writing");
    bytes = bytes.subspan(static_cast<size_t>(written));
  }
  return absl::OkStatus();
}

absl::Status File::Read(uint64_t offset, std::span<char> bytes) const {
  while (!bytes.empty()) {
    const ssize_t got = pread(fd_, bytes.data(), bytes.size(), static_cast<off_t>(offset));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) {
      return absl::UnavailableError(
          fmt::format("{}: cannot read: {}", path_, std::strerror(errno)));
    }
    if (got == 0) {
      return absl::UnavailableError(
          fmt::format("{}: unexpected end of file at byte {}", path_, offset));
    }
    bytes = bytes.subspan(static_cast<size_t>(got));
    offset += static_cast<uint64_t>(got);
  }
  return absl::OkStatus();
}

void File::BeginFlush() const { sync_file_range(fd_, 0, 0, SYNC_FILE_RANGE_WRITE); }

absl::Status File::Flush() const {
  return fsync(fd_) == 0 ? absl::OkStatus() : StatusOf(errno, "flushing");
}

absl::Status File::Close() {
  const bool closed = close(std::exchange(fd_, -1)) == 0 || errno == EINTR;
  return closed ? absl::OkStatus() : StatusOf(errno, "closing");
}

absl::StatusOr<Contents> ReadContents(const std::string& path, const File& file) {
  if (!file.is_open()) return ReadError(path, "opening");
  const auto invalid = [&](std::string_view what) {
    return absl::InvalidArgumentError(fmt::format("{}: {}", path, what));
  };
  struct stat status = {};
  if (fstat(file.fd(), &status) != 0) return ReadError(path, "examining");
  if (!S_ISREG(status.st_mode)) return invalid("not a regular file");
  const auto size = static_cast<uint64_t>(status.st_size);
  if (size < kLengthBytes)
    return invalid(fmt::format("{} bytes, too short for a checkpoint", size));
  unsigned char length_bytes[kLengthBytes];
  if (auto read = file.Read(0, {reinterpret_cast<char*>(length_bytes), kLengthBytes}); !read.ok()) {
    return read;
  }
  uint64_t length = 0;
  for (size_t i = 0; i < kLengthBytes; ++i) length |= uint64_t{length_bytes[i]} << (8 * i);
  if (length > kMaxHeaderBytes) {
    return invalid(
        fmt::format("the header must be at most {} bytes, got {}", kMaxHeaderBytes, length));
  }
  if (length > size - kLengthBytes) {
    return invalid(fmt::format("it is incomplete: with {} bytes it is too short for a header of {}",
                               size, length));
  }
  std::string text(length, '\0');
  if (auto read = file.Read(kLengthBytes, text); !read.ok()) return read;
  const uint64_t tensors_at = kLengthBytes + length;
  auto header = DecodeFileHeader(text, size - tensors_at);
  if (!header.ok()) return invalid(std::string(header.status().message()));
  return Contents{*std::move(header), tensors_at, size - tensors_at};
}

absl::StatusOr<Contents> ContentsOf(std::span<const std::byte> state) {
  const std::string_view text(reinterpret_cast<const char*>(state.data()), state.size());
  uint64_t length = 0;
  const auto invalid = [](const std::string& what) {
    return absl::InvalidArgumentError(fmt::format("the script's state: {}", what));
  };
  if (text.size() < kLengthBytes) return invalid("too short");
  std::memcpy(&length, text.data(), sizeof length);
  if (length > kMaxHeaderBytes || length > text.size() - kLengthBytes) {
    return invalid(fmt::format("the header must be at most {} bytes and fit in the state, got {}",
                               kMaxHeaderBytes, length));
  }
  const uint64_t tensors_at = kLengthBytes + length;
  auto header = DecodeFileHeader(text.substr(kLengthBytes, length), text.size() - tensors_at);
  if (!header.ok()) return invalid(std::string(header.status().message()));
  return Contents{*std::move(header), tensors_at, text.size() - tensors_at};
}

std::string FolderOf(const std::string& path) {
  return std::filesystem::absolute(path).parent_path().string();
}

absl::Status CreateFolderOf(const std::string& path) {
  const int error = CreateFolders(FolderOf(path));
  return error != 0 ? StatusOf(error, "cannot create its directory") : absl::OkStatus();
}

std::string TemporaryName(const std::string& path) {
  // Random, not a process id, which can coincide in containers.
  std::random_device random;
  return fmt::format("{}.{:08x}{:08x}.tmp", path, random(), random());
}

std::string FinalName(const std::string& temporary) {
  static const std::regex kEnding(R"(\.[0-9a-f]{16}\.tmp$)");
  std::smatch found;
  return std::regex_search(temporary, found, kEnding) ? found.prefix().str() : "";
}

absl::StatusOr<bool> CannotRename(const std::string& folder) {
  std::error_code error;
  const bool marked = std::filesystem::exists(std::filesystem::path(folder) / kCannotRename, error);
  if (error) return StatusOf(error.value(), "examining its directory");
  return marked;
}

absl::Status WriteWhole(const std::string& path, const Writer& write) {
  const std::filesystem::path folder = FolderOf(path);
  if (absl::Status made = CreateFolderOf(path); !made.ok()) return made;
  const std::string mark = folder / kCannotRename;
  const absl::StatusOr<bool> marked = RetryWhileUnavailable([&] { return CannotRename(folder); });
  if (!marked.ok() && !absl::IsPermissionDenied(marked.status())) return marked.status();
  const absl::Status status =
      marked.value_or(false) ? WriteInPlace(path, write) : WriteAndRename(path, mark, write);
  return status.ok() ? FlushFolder(folder.string()) : status;
}

absl::Status CreateEmpty(const std::string& path) {
  if (absl::Status made = CreateFolderOf(path); !made.ok()) return made;
  return Overwrite(path, [](const File& file) { return file.Flush(); });
}

}  // namespace grapevine::checkpoint
