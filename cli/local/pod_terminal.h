#pragma once

#include <memory>

namespace grapevine::local {

// A pseudo-terminal whose output is copied to a log file. Many libraries draw their progress bars
// only if they write to a terminal. Thread-compatible.
class PodTerminal {
 public:
  // Duplicates `log`. Null if the system has no pseudo-terminal left.
  static std::unique_ptr<PodTerminal> Open(int log, int columns);

  // Copies what is left.
  ~PodTerminal();
  PodTerminal(const PodTerminal&) = delete;
  PodTerminal& operator=(const PodTerminal&) = delete;

  int output() const { return output_; }  // for the process to write to
  int reader() const { return reader_; }  // readable if there is something to copy

  // Copies what has been written, but at most a few buffers. Does not wait.
  void Copy();

 private:
  PodTerminal() = default;

  int reader_ = -1;
  int output_ = -1;
  int log_ = -1;
};

}  // namespace grapevine::local
