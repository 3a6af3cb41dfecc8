#pragma once

#include <cstddef>
#include <memory>
#include <span>

namespace grapevine::script {

// Memory that the script and its sidecar share: a file without a name, mapped whole. See
// DropPages for large ones.
//
// Immutable, except for its content.
class MappedFile {
 public:
  // Makes zeroed memory. Null if the system cannot provide it.
  static std::shared_ptr<MappedFile> Make(size_t bytes);
  // The same, but a large state is in a temporary file in GRAPEVINE_STATE_FOLDER, if that has room.
  // python/grapevine/_sidecar/state_file.py chooses the folder, and explains the rules.
  static std::shared_ptr<MappedFile> MakeForState(size_t bytes);
  // Takes ownership of the descriptor. Null unless it is a memory file that can be sealed, or a
  // file on a disk, and can be mapped.
  static std::shared_ptr<MappedFile> Map(int file);
  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

  int file() const { return file_; }
  std::span<std::byte> bytes() const { return bytes_; }

 private:
  explicit MappedFile(int file) : file_(file) {}

  const int file_;
  std::span<std::byte> bytes_;
};

}  // namespace grapevine::script
