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
#include <utility>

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
  return StatusOf(errno, fmt::format("{}: {}", file, what));
}

absl::Status CreateFolderOf(const std::string& path) {
  std::error_code error;
  std::filesystem::create_directories(FolderOf(path), error);
  return error ? StatusOf(error.value(), "cannot create its directory") : absl::OkStatus();
}

// Makes the names in it permanent. Some file systems, such as VirtualBox's shared folders, can only
// flush files and return EINVAL for a folder: there is nothing to wait for.
absl::Status FlushFolder(const std::string& path) {
  const File folder(path, O_RDONLY | O_DIRECTORY);
  if (!folder.is_open()) return StatusOf(errno, "cannot open its directory");
  if (fsync(folder.fd()) == 0 || errno == EINVAL || errno == EOPNOTSUPP) return absl::OkStatus();
  return StatusOf(errno, "cannot sync its directory");
}

// Unimplemented if the file system cannot rename.
absl::Status WriteAndRename(const std::string& path, const Writer& write) {
  const std::string temporary = TemporaryName(path);
  absl::Status status;
  {
    const File file(temporary, O_WRONLY | O_CREAT | O_EXCL);
    status = file.is_open() ? write(file) : StatusOf(errno, "creating");
  }
  if (status.ok() && rename(temporary.c_str(), path.c_str()) != 0) {
    const bool never = errno == ENOSYS || errno == EOPNOTSUPP || errno == EXDEV;
    status = never ? absl::UnimplementedError("renaming") : StatusOf(errno, "renaming");
  }
  if (!status.ok()) unlink(temporary.c_str());
  return status;
}

// Readers know a file that was not written to its end, since its header says how long it is.
absl::Status WriteInPlace(const std::string& path, const Writer& write) {
  constexpr int kFlags = O_WRONLY | O_CREAT | O_TRUNC;
  std::optional<File> file(std::in_place, path, kFlags);
  // Object storage may be allowed to delete a file, but not to overwrite it.
  if (!file->is_open() && errno == EPERM) {
    if (unlink(path.c_str()) != 0) return StatusOf(EPERM, "creating");
    file.emplace(path, kFlags);
  }
  if (!file->is_open()) return StatusOf(errno, "creating");
  absl::Status status = write(*file);
  file.reset();
  if (!status.ok()) unlink(path.c_str());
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
    if (got < 0)
      return absl::DataLossError(fmt::format("{}: cannot read: {}", path_, std::strerror(errno)));
    if (got == 0)
      return absl::DataLossError(
          fmt::format("{}: unexpected end of file at byte {}", path_, offset));
    bytes = bytes.subspan(static_cast<size_t>(got));
    offset += static_cast<uint64_t>(got);
  }
  return absl::OkStatus();
}

absl::Status File::Flush() const {
  return fsync(fd_) == 0 ? absl::OkStatus() : StatusOf(errno, "flushing");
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
  if (length > kMaxHeaderBytes || length > size - kLengthBytes) {
    return invalid(
        fmt::format("the header must be at most {} bytes and fit in the file of {} bytes, got {}",
                    kMaxHeaderBytes, size, length));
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

std::string TemporaryName(const std::string& path) {
  // Random, not a process id, which can coincide in containers.
  std::random_device random;
  return fmt::format("{}.{:08x}{:08x}{}", path, random(), random(), kTemporaryExtension);
}

absl::Status WriteWhole(const std::string& path, const Writer& write) {
  const std::filesystem::path folder = FolderOf(path);
  if (absl::Status made = CreateFolderOf(path); !made.ok()) return made;
  std::error_code error;
  const std::filesystem::path mark = folder / kCannotRename;
  const bool marked = std::filesystem::exists(mark, error);
  absl::Status status = marked ? WriteInPlace(path, write) : WriteAndRename(path, write);
  if (absl::IsUnimplemented(status)) {
    // Without the mark the next checkpoint only takes longer.
    CreateEmpty(mark.string()).IgnoreError();
    status = WriteInPlace(path, write);
  }
  return status.ok() ? FlushFolder(folder.string()) : status;
}

absl::Status WriteTensors(const std::string& path, const FileHeader& header,
                          std::span<const std::byte> tensors) {
  return WriteWhole(path, [&](const File& file) {
    absl::Status status = file.Write(EncodeFileHeader(header));
    if (status.ok())
      status = file.Write({reinterpret_cast<const char*>(tensors.data()), tensors.size()});
    return status.ok() ? file.Flush() : status;
  });
}

absl::Status CreateEmpty(const std::string& path) {
  if (absl::Status made = CreateFolderOf(path); !made.ok()) return made;
  return WriteInPlace(path, [](const File& file) { return file.Flush(); });
}

}  // namespace grapevine::checkpoint
