#include "api/checkpoint_file.h"

#include <filesystem>
#include <regex>

#include "fmt/format.h"

namespace grapevine::api {

std::string CheckpointName(int64_t samples) {
  return fmt::format("{:015}{}", samples, kCheckpointExtension);
}

std::optional<int64_t> SamplesInName(const std::string& file) {
  static const std::regex kName(R"((\d{15})\.safetensors(\.[0-9a-f]{16}\.safetensors)?)");
  const std::string name = std::filesystem::path(file).filename();
  std::smatch found;
  if (!std::regex_match(name, found, kName)) return std::nullopt;
  return std::stoll(found[1]);
}

std::string CheckpointFile(const std::string& path, const std::string& job_uid, int64_t samples) {
  return (std::filesystem::path(path) / job_uid / CheckpointName(samples)).string();
}

}  // namespace grapevine::api
