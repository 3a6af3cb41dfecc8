#pragma once

#include <cstddef>
#include <memory>
#include <span>

namespace grapevine::script {

// Memory that the script and its sidecar share: a file without a name, mapped whole.
//
// Immutable, except for its content.
class MappedFile {
 public:
  // Makes zeroed memory. Null if the system cannot provide it.
  static std::shared_ptr<MappedFile> Make(size_t bytes);
  // Takes ownership of the descriptor. Null if it is not a memory file that can be sealed and
  // mapped.
  static std::shared_ptr<MappedFile> Map(int file);
  ~MappedFile();
  MappedFile(const MappedFile&) = delete;
  MappedFile& operator=(const MappedFile&) = delete;

  int file() const { return file_; }
  std::span<std::byte> bytes() const { return {memory_, size_}; }

 private:
  explicit MappedFile(int file) : file_(file) {}

  const int file_;
  std::byte* memory_ = nullptr;
  size_t size_ = 0;
};

}  // namespace grapevine::script
