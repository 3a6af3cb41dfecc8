#pragma once

#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/checkpoint/file.h"

namespace grapevine::checkpoint {

// A script's frozen tensors are stored once for all checkpoints that have the same ones, as
// <job's folder>/frozen/<name>.safetensors. The script makes the name from their digests. The
// file's metadata has the "crc32c" of everything after its header.

inline constexpr char kFrozenFolder[] = "frozen";

bool IsFrozenName(std::string_view name);
std::string FrozenPath(const std::string& job_folder, const std::string& name);
// Of such a file, or of a temporary one beside it.
std::string FrozenNameOf(const std::string& path);
// Empty if the folder cannot be listed.
std::set<std::string> FrozenNamesIn(const std::string& job_folder);

// One such file, opened for reading. Thread-compatible.
class FrozenFile {
 public:
  explicit FrozenFile(const std::string& path);

  // An error if the file is missing or incomplete.
  const absl::StatusOr<Contents>& contents() const { return contents_; }
  // Reads all tensors into `memory`, piece by piece if that is smaller. DataLoss if they do not
  // match the checksum. REQUIRES: contents().ok().
  absl::Status Read(std::span<char> memory) const;

 private:
  const std::string path_;
  const File file_;
  const absl::StatusOr<Contents> contents_;
};

// What a writer of checkpoints does with these files. Thread-compatible.
class FrozenFiles {
 public:
  // The names of the undamaged files that `checkpoint` could refer to. Reads a file completely the
  // first time, unless this object has written it; later only its header. Leaves out what
  // the volume fails to read: Refer looks at such a file again before it replaces it.
  std::vector<std::string> Stored(const std::string& checkpoint);

  // Stores `tensors`, a safetensors file, under `name` unless they are empty, and then calls
  // `write` for the checkpoint that refers to that name. A temporary file meanwhile reserves the
  // name, so that no worker's Retain deletes it. Unavailable if it is gone nevertheless.
  absl::Status Refer(const std::string& checkpoint, const std::string& name,
                     std::span<const std::byte> tensors,
                     const std::function<absl::Status()>& write);

 private:
  absl::Status Store(const std::string& path, std::span<const std::byte> tensors);

  std::set<std::string> verified_;  // paths
};

}  // namespace grapevine::checkpoint
