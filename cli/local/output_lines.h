#pragma once

#include <string>

#include "absl/status/statusor.h"

namespace grapevine::local {

// Passes on the output of a process, with a prefix before each line, so that the lines of several
// processes can be told apart and do not mix. A line of more than 64 KiB is split.
// Thread-compatible.
class OutputLines {
 public:
  // Lines go to the descriptor `to`.
  static absl::StatusOr<OutputLines> Create(std::string prefix, int to);

  OutputLines(OutputLines&& other) noexcept;
  OutputLines& operator=(OutputLines&&) = delete;
  ~OutputLines();

  // For the process to write to.
  int write_fd() const { return write_fd_; }
  // Call it once the process has the descriptor; otherwise the end of its output cannot be seen.
  void CloseWriteEnd();

  // Readable when there is something to pass on; -1 after the end.
  int read_fd() const { return read_fd_; }
  // Passes on what has arrived, without waiting for more.
  void PassOn();
  // The same, with the unfinished last line. Later output is lost.
  void Finish();

 private:
  OutputLines(std::string prefix, int to, int read_fd, int write_fd);

  void WriteLine(std::string_view line);

  std::string prefix_;
  int to_;
  int read_fd_;
  int write_fd_;
  std::string unfinished_;
};

}  // namespace grapevine::local
