#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"

namespace grapevine {

// One thing that a process starts and stops: a server, a thread, a child process.
struct Part {
  std::string name;                     // appears in front of its errors
  std::function<absl::Status()> start;  // returns once the part works, or an error
  std::function<absl::Status()> stop;   // must end in bounded time; called at most once per start
};

// Starts the parts of a process in a written order and stops them in the reverse one, so that a
// part may use all those before it for as long as it runs. A start that fails stops what was
// started. The first error is kept: Start and Stop report it, whatever goes wrong after it.
//
// Not a process supervisor: nothing is started again. Thread-compatible.
class Supervisor {
 public:
  // REQUIRES: each part has a name and both functions.
  explicit Supervisor(std::vector<Part> parts);
  // Stops what still runs.
  ~Supervisor();
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

  // REQUIRES: called once.
  absl::Status Start();

  // Stops every running part, even if one of them fails to stop. A second call does nothing.
  // Returns the first error of the process's whole life.
  absl::Status Stop();

 private:
  const std::vector<Part> parts_;
  std::size_t running_ = 0;  // parts_[0, running_) have started
  absl::Status error_;
};

}  // namespace grapevine
