#pragma once

#include <cstdint>
#include <string>

namespace grapevine::api {

inline constexpr char kCheckpointExtension[] = ".safetensors";
inline constexpr char kCurvesFolder[] = "curves";  // beside the checkpoints
inline constexpr char kFrozenFolder[] = "frozen";  // likewise

// <samples>.safetensors. The samples have leading zeros, so that sorting by name sorts by progress.
std::string CheckpointName(int64_t samples);
// Whether a job has given a file this name. A copy that it makes may have more after the number.
bool IsNumbered(const std::string& checkpoint);
// <path>/<job uid>/<that name>
std::string CheckpointFile(const std::string& path, const std::string& job_uid, int64_t samples);

}  // namespace grapevine::api
