#include "worker/builtin/dataset/input_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

#include "absl/status/status.h"
#include "base/check.h"

namespace grapevine::dataset {
namespace {

absl::Status CheckIsFile(const std::string& path) {
  std::error_code error;
  const auto status = std::filesystem::status(path, error);
  if (status.type() == std::filesystem::file_type::not_found) {
    return absl::NotFoundError(fmt::format("{}: no such file", path));
  }
  if (error) return absl::InvalidArgumentError(fmt::format("{}: {}", path, error.message()));
  if (!std::filesystem::is_regular_file(status)) {
    return absl::InvalidArgumentError(fmt::format("{}: not a regular file", path));
  }
  return absl::OkStatus();
}

absl::Status Unopened(const std::string& path) {
  return absl::InvalidArgumentError(
      fmt::format("{}: cannot be opened: {}", path, std::strerror(errno)));
}

class MemoryBytes final : public Bytes {
 public:
  explicit MemoryBytes(std::vector<uint8_t> bytes) : bytes_(std::move(bytes)) {}

  size_t size() const override { return bytes_.size(); }
  absl::Status Read(size_t offset, std::span<uint8_t> out) const override {
    GRAPEVINE_CHECK(offset <= size() && out.size() <= size() - offset);
    std::copy_n(bytes_.begin() + static_cast<ptrdiff_t>(offset), out.size(), out.begin());
    return absl::OkStatus();
  }

 private:
  const std::vector<uint8_t> bytes_;
};

class FileBytes final : public Bytes {
 public:
  // Takes ownership of the file descriptor `file`.
  FileBytes(std::string path, int file) : path_(std::move(path)), file_(file) {
    struct stat found{};
    if (fstat(file_, &found) == 0) size_ = static_cast<size_t>(found.st_size);
    // All of it will be read: now in order, later in any order.
    posix_fadvise(file_, 0, 0, POSIX_FADV_WILLNEED);
  }
  ~FileBytes() override { close(file_); }
  FileBytes(const FileBytes&) = delete;
  FileBytes& operator=(const FileBytes&) = delete;

  size_t size() const override { return size_; }
  absl::Status Read(size_t offset, std::span<uint8_t> out) const override {
    GRAPEVINE_CHECK(offset <= size_ && out.size() <= size_ - offset);
    while (!out.empty()) {
      const ssize_t got = pread(file_, out.data(), out.size(), static_cast<off_t>(offset));
      if (got < 0 && errno == EINTR) continue;
      if (got <= 0) {
        return absl::InvalidArgumentError(
            fmt::format("{}: read failed after {} of {} bytes: {}", path_, offset, size_,
                        got == 0 ? "unexpected end of file" : std::strerror(errno)));
      }
      offset += static_cast<size_t>(got);
      out = out.subspan(static_cast<size_t>(got));
    }
    return absl::OkStatus();
  }

 private:
  const std::string path_;
  const int file_;
  size_t size_ = 0;
};

}  // namespace

absl::StatusOr<std::vector<uint8_t>> ReadFile(const std::string& path, size_t max_bytes) {
  if (absl::Status status = CheckIsFile(path); !status.ok()) return status;
  errno = 0;
  const std::unique_ptr<gzFile_s, int (*)(gzFile)> file(gzopen(path.c_str(), "rb"), &gzclose);
  if (file == nullptr) return Unopened(path);
  constexpr size_t kPiece = 1 << 20;
  std::vector<uint8_t> bytes;
  while (true) {
    const size_t had = bytes.size();
    // One byte beyond the limit tells a file of exactly that size from a longer one.
    const size_t want = std::min(kPiece, max_bytes + 1 - had);
    bytes.resize(had + want);
    const int got = gzread(file.get(), bytes.data() + had, static_cast<unsigned>(want));
    int code = Z_OK;
    const char* message = gzerror(file.get(), &code);
    if (got < 0 || code != Z_OK) {
      return absl::InvalidArgumentError(
          fmt::format("{}: read failed after {} bytes: {}", path, had + std::max(got, 0),
                      code == Z_ERRNO ? std::strerror(errno) : message));
    }
    bytes.resize(had + got);
    if (bytes.size() > max_bytes) {
      return absl::InvalidArgumentError(
          fmt::format("{}: larger than the limit of {} bytes", path, max_bytes));
    }
    if (static_cast<size_t>(got) < want) return bytes;
  }
}

std::shared_ptr<const Bytes> InMemory(std::vector<uint8_t> bytes) {
  return std::make_shared<MemoryBytes>(std::move(bytes));
}

absl::StatusOr<std::shared_ptr<const Bytes>> OpenFile(const std::string& path) {
  if (absl::Status status = CheckIsFile(path); !status.ok()) return status;
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return Unopened(path);
  return std::make_shared<FileBytes>(path, file);
}

}  // namespace grapevine::dataset
