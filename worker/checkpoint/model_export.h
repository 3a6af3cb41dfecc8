#pragma once

#include <string>

#include "absl/status/status.h"

namespace grapevine::checkpoint {

// Writes the tensors of the checkpoint's models, also the frozen ones of a second file, as a
// safetensors file without anything else. Verifies the checkpoint, and leaves `file` as it was if
// it fails. Errors are those of checkpoint.h. Costs a few MiB of memory.
absl::Status ExportModel(const std::string& checkpoint, const std::string& file);

}  // namespace grapevine::checkpoint
