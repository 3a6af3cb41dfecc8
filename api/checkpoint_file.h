#pragma once

#include <cstdint>
#include <string>

namespace grapevine::api {

inline constexpr char kCheckpointExtension[] = ".safetensors";

// <path>/<job uid>/<samples>.safetensors. The samples have leading zeros, so that sorting by name
// sorts by progress.
std::string CheckpointFile(const std::string& path, const std::string& job_uid, int64_t samples);

}  // namespace grapevine::api
