#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/checkpoint/safetensors.h"

namespace grapevine::checkpoint {

// Reads and writes the files of a checkpoint volume. checkpoint.h describes the errors.

inline constexpr char kTemporaryExtension[] = ".tmp";

// A descriptor that is closed at the end of the scope. Thread-compatible.
class File {
 public:
  File(const std::string& path, int flags);
  ~File();
  File(const File&) = delete;
  File& operator=(const File&) = delete;

  bool is_open() const { return fd_ >= 0; }
  int fd() const { return fd_; }

  absl::Status Write(std::span<const char> bytes) const;
  absl::Status Read(uint64_t offset, std::span<char> bytes) const;
  absl::Status Flush() const;

 private:
  const std::string path_;
  const int fd_;
};

// What a safetensors file has, and where.
struct Contents {
  FileHeader header;
  uint64_t tensors_at = 0;  // bytes from the start of the file
  uint64_t tensor_bytes = 0;
};

// REQUIRES: errno is unchanged since the file was opened.
absl::StatusOr<Contents> ReadContents(const std::string& path, const File& file);
// Of a file that a script has made in memory.
absl::StatusOr<Contents> ContentsOf(std::span<const std::byte> state);

std::string FolderOf(const std::string& path);
// A name beside `path` that no other writer uses.
std::string TemporaryName(const std::string& path);

// These write a file whole or not at all, and create its folder.
using Writer = std::function<absl::Status(const File&)>;
absl::Status WriteWhole(const std::string& path, const Writer& write);
absl::Status WriteTensors(const std::string& path, const FileHeader& header,
                          std::span<const std::byte> tensors);

// Creates an empty file, and its folder.
absl::Status CreateEmpty(const std::string& path);

}  // namespace grapevine::checkpoint
