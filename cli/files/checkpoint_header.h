#pragma once

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"

namespace grapevine::files {

// What the metadata of a safetensors file says; worker/checkpoint/checkpoint.h has the format.
struct CheckpointHeader {
  std::string job_uid;  // empty: it is no checkpoint, but for example an exported model
  int64_t samples = 0;
  std::string frozen_file;  // the path of the frozen tensors that it needs; empty: none
};

// Does not check the tensors. InvalidArgument if the file has no complete header. Errors of the
// volume are as in volume_read.h.
absl::StatusOr<CheckpointHeader> ReadCheckpointHeader(const std::string& file);

}  // namespace grapevine::files
