#pragma once

#include <string>

#include "absl/status/status.h"
#include "base/child_process.h"
#include "base/clock.h"

namespace grapevine {

struct Ended {
  // As of ChildProcess::Start; Internal if its exit status is not 0; DeadlineExceeded if it was
  // killed.
  absl::Status status;
  std::string output;  // the first MiB of each
  std::string errors;
};

// Runs a program and waits for it, at most for `limit`.
Ended RunToEnd(const Command& command, Duration limit);

}  // namespace grapevine
