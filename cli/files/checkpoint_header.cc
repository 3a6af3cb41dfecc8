#include "cli/files/checkpoint_header.h"

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>

#include "absl/strings/ascii.h"
#include "api/checkpoint_file.h"
#include "api/object_fields.h"
#include "base/volume_read.h"
#include "nlohmann/json.hpp"

namespace grapevine::files {

absl::StatusOr<CheckpointHeader> ReadCheckpointHeader(const std::string& file) {
  namespace fs = std::filesystem;
  using nlohmann::json;
  constexpr uint64_t kMaxHeaderBytes = 16 << 20;
  const auto invalid = [&file] { return absl::InvalidArgumentError(file + " has no header"); };
  std::error_code error;
  const uintmax_t size = fs::is_regular_file(file, error) ? fs::file_size(file, error) : 0;
  if (error) return VolumeReadError(error.value(), "cannot read " + file);
  uint64_t length = 0;
  if (size < sizeof length) return invalid();
  errno = EIO;  // a short read sets none
  std::ifstream stream(file, std::ios::binary);
  stream.read(reinterpret_cast<char*>(&length), sizeof length);
  if (length > std::min<uint64_t>(size - sizeof length, kMaxHeaderBytes)) return invalid();
  std::string text(length, '\0');
  if (!stream.read(text.data(), std::ssize(text))) {
    const int reason = errno;
    return VolumeReadError(reason, "cannot read " + file);
  }
  const json header = json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (!header.is_object()) return invalid();
  const json& metadata = api::Child(header, "__metadata__");
  const json progress =
      json::parse(api::Text(metadata, "progress"), nullptr, /*allow_exceptions=*/false);
  CheckpointHeader result{.job_uid = api::Text(metadata, "jobUid"),
                          .samples = api::Integer(progress, "samples")};
  if (const std::string name = api::Text(metadata, "frozen");
      !name.empty() && std::ranges::all_of(name, absl::ascii_isxdigit)) {
    result.frozen_file =
        fs::path(file).parent_path() / api::kFrozenFolder / (name + api::kCheckpointExtension);
  }
  return result;
}

}  // namespace grapevine::files
