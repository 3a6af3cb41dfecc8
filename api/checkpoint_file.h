#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace grapevine::api {

inline constexpr char kCheckpointExtension[] = ".safetensors";
inline constexpr char kCurvesFolder[] = "curves";  // beside the checkpoints
inline constexpr char kFrozenFolder[] = "frozen";  // likewise

// <samples>.safetensors. The samples have leading zeros, so that sorting by name sorts by progress.
std::string CheckpointName(int64_t samples);
// The samples in the name of `file`; nullopt unless a job gives such names. On a volume without
// rename, it also makes copies with the name <that name>.<16 hexadecimal digits>.safetensors.
std::optional<int64_t> SamplesInName(const std::string& file);
// <path>/<job uid>/<that name>
std::string CheckpointFile(const std::string& path, const std::string& job_uid, int64_t samples);

}  // namespace grapevine::api
