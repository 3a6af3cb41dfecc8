#include "api/checkpoint_file.h"

#include <filesystem>

#include "fmt/format.h"

namespace grapevine::api {

std::string CheckpointName(int64_t samples) {
  return fmt::format("{:015}{}", samples, kCheckpointExtension);
}

bool IsNumbered(const std::string& checkpoint) {
  const std::string name = std::filesystem::path(checkpoint).filename();
  const size_t digits = name.find_first_not_of("0123456789");
  return digits > 0 && digits == name.find('.');
}

std::string CheckpointFile(const std::string& path, const std::string& job_uid, int64_t samples) {
  return (std::filesystem::path(path) / job_uid / CheckpointName(samples)).string();
}

}  // namespace grapevine::api
