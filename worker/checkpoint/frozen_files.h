#pragma once

#include <functional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/checkpoint/tensor_file.h"

namespace grapevine::checkpoint {

// A script's frozen tensors are stored once for all checkpoints that have the same ones, as
// <job's folder>/frozen/<name>.safetensors. The script makes the name from their digests.

bool IsFrozenName(std::string_view name);
std::string FrozenPath(const std::string& job_folder, const std::string& name);
// Of such a file, or of a temporary one beside it.
std::string FrozenNameOf(const std::string& path);
// Empty if the folder cannot be listed.
std::set<std::string> FrozenNamesIn(const std::string& job_folder);

// What a writer of checkpoints does with these files. Thread-compatible.
class FrozenFiles {
 public:
  explicit FrozenFiles(OnProgress progress = {}) : progress_(std::move(progress)) {}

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

  OnProgress progress_;
  std::set<std::string> verified_;  // paths
};

}  // namespace grapevine::checkpoint
