#include "cli/files/run_folder.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <system_error>

#include "api/checkpoint_file.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

bool HoldsCheckpoint(const std::filesystem::path& folder) {
  std::error_code error;
  std::filesystem::directory_iterator entry(folder, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (entry->path().extension() == api::kCheckpointExtension) return true;
  }
  return false;
}

}  // namespace

absl::StatusOr<std::string> ChooseUid(const std::string& resume, const std::string& checkpoints) {
  if (resume.empty()) {
    std::string uid;
    std::ifstream("/proc/sys/kernel/random/uuid") >> uid;
    return uid;
  }
  const bool plain = std::ranges::all_of(resume, [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-';
  });
  const std::filesystem::path folder = std::filesystem::path(checkpoints) / resume;
  std::error_code error;
  if (!plain ||
      !(HoldsCheckpoint(folder) || std::filesystem::exists(folder / kMachinesFile, error))) {
    return absl::InvalidArgumentError(fmt::format(
        "--resume {}: allowed is the uid of a run with checkpoints in {}", resume, checkpoints));
  }
  return resume;
}

absl::StatusOr<std::string> MakeLogFolder(const std::string& checkpoints, const std::string& uid) {
  std::error_code error;
  std::filesystem::path folder = checkpoints;
  if (checkpoints.empty()) folder = std::filesystem::temp_directory_path(error) / "grapevine";
  if (error) {
    return absl::InvalidArgumentError(
        fmt::format("TMPDIR: {}; allowed is a folder, for the logs of a job without checkpoints",
                    error.message()));
  }
  folder = folder / uid / "logs";
  std::filesystem::create_directories(folder, error);
  if (error) {
    return absl::InvalidArgumentError(fmt::format("spec.checkpoint.path: {} cannot be created: {}",
                                                  folder.string(), error.message()));
  }
  return folder.string();
}

std::string NoteAlgorithm(const std::string& log_folder, const std::string& algorithm) {
  constexpr int kLongest = 32;
  const std::string path = log_folder + "/algorithm";
  std::string before;
  std::ifstream(path) >> std::setw(kLongest) >> before;
  std::ofstream(path) << algorithm << '\n';
  return before;
}

absl::StatusOr<std::string> MakeProfileFolder(const std::string& path) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  std::filesystem::path folder;
  if (!error) folder = std::filesystem::canonical(path, error);
  if (!error && access(folder.c_str(), W_OK | X_OK) != 0) {
    error.assign(errno, std::generic_category());
  }
  if (error) {
    return absl::InvalidArgumentError(fmt::format(
        "--profile {}: {}; allowed is a writable folder, new or existing", path, error.message()));
  }
  return folder.string();
}

bool HasCheckpoint(const std::string& log_folder) {
  return HoldsCheckpoint(std::filesystem::path(log_folder).parent_path());
}

}  // namespace grapevine::files
