#pragma once

#include <cstdint>
#include <string>

namespace grapevine::output {

// Follows a worker's log file, and leaves out the lines that its sidecar has logged.
// Thread-compatible.
class LogReader {
 public:
  // Starts at the file's current end, because a resumed job appends to it. It need not exist yet.
  // With `back`, it starts so many bytes earlier.
  explicit LogReader(std::string path, uintmax_t back = 0);

  // What the file had before this reader began, as it is. Call it first.
  std::string ReadEarlier() const;
  // The text that is new since the last call, or its first part if there is much. If the reader is
  // far behind, it skips text and inserts a line that says so.
  std::string Read();
  // All that is left, once the worker has ended.
  std::string ReadToEnd();

  const std::string& path() const { return path_; }

 private:
  std::string ReadAtMost(uintmax_t bytes);

  std::string path_;
  uintmax_t offset_;
  std::string held_;  // may be the beginning of a line of the sidecar
};

}  // namespace grapevine::output
