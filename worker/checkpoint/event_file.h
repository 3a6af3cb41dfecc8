#pragma once

#include <optional>

#include "absl/status/status.h"
#include "api/object_meta.h"
#include "api/topology.pb.h"
#include "worker/checkpoint/file.h"

namespace grapevine::checkpoint {

// Writes a job's curves as TensorBoard's events. It only appends to a file that it has created and
// keeps open, which object storage allows too. That uploads a file only when it is flushed, which
// happens every 5 minutes, and may then refuse further writes. Thread-compatible.
class EventFile {
 public:
  // Creates the folder if it is missing. If the write fails, it is repeated in a new file. If
  // that fails too, the points of the next minute are dropped, with an Ok.
  absl::Status Append(const topology::v1::WriteCurves& request, api::WallTime now);

 private:
  absl::Status Write(const topology::v1::WriteCurves& request, api::WallTime now);

  std::optional<File> file_;
  bool restarts_ = false;  // as requested, until it is written
  api::WallTime flush_at_{};
  api::WallTime retry_at_{};
};

}  // namespace grapevine::checkpoint
