#pragma once

#include <string>

namespace grapevine::local {

// A file in memory that this user's processes can read, as long as the object lives. Thread-safe.
class MemoryFile {
 public:
  explicit MemoryFile(const std::string& text);
  ~MemoryFile();
  MemoryFile(const MemoryFile&) = delete;
  MemoryFile& operator=(const MemoryFile&) = delete;

  std::string path() const;

 private:
  const int fd_;
};

}  // namespace grapevine::local
