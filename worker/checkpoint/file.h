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
  // The bytes must be within the size that the file has reported. Every error is Unavailable.
  absl::Status Read(uint64_t offset, std::span<char> bytes) const;
  // Lets the disk work while more is written, so that Flush has less to wait for.
  void BeginFlush() const;
  absl::Status Flush() const;
  // Network file systems and buckets may report a failed write only here.
  absl::Status Close();

 private:
  const std::string path_;
  int fd_;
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
absl::Status CreateFolderOf(const std::string& path);
// A name beside `path` that no other writer uses.
std::string TemporaryName(const std::string& path);
// The `path` of such a name; empty for any other.
std::string FinalName(const std::string& temporary);

// Whether files are written under their final names in this folder, so that a writer that dies
// leaves an incomplete one.
absl::StatusOr<bool> CannotRename(const std::string& folder);

// Writes a safetensors file, creates its folder, and succeeds only once it has read the file back.
// A file that it may not read counts as written, unless it can see that the file is empty.
using Writer = std::function<absl::Status(const File&)>;
absl::Status WriteWhole(const std::string& path, const Writer& write);

// Creates an empty file, and its folder.
absl::Status CreateEmpty(const std::string& path);

}  // namespace grapevine::checkpoint
