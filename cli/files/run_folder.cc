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

bool RunFolder::HasCheckpoint() const {
  std::error_code error;
  std::filesystem::directory_iterator entry(path_, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (entry->path().extension() == api::kCheckpointExtension) return true;
  }
  return false;
}

absl::StatusOr<std::string> ChooseUid(const std::string& resume, const std::string& checkpoints) {
  if (resume.empty()) {
    std::string uid;
    std::ifstream("/proc/sys/kernel/random/uuid") >> uid;
    return uid;
  }
  const bool plain = std::ranges::all_of(resume, [](char c) {
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-';
  });
  const RunFolder folder(std::filesystem::path(checkpoints) / resume);
  std::error_code error;
  if (!plain ||
      !(folder.HasCheckpoint() || std::filesystem::exists(folder.head_state_file(), error))) {
    return absl::InvalidArgumentError(fmt::format(
        "--resume must be the UID of a job with checkpoints in {}, got {}", checkpoints, resume));
  }
  return resume;
}

absl::StatusOr<RunFolder> RunFolder::Create(const std::string& checkpoints,
                                            const std::string& uid) {
  std::error_code error;
  std::filesystem::path parent = checkpoints;
  if (checkpoints.empty()) parent = std::filesystem::temp_directory_path(error) / "grapevine";
  if (error) {
    return absl::InvalidArgumentError(fmt::format(
        "TMPDIR must be a folder, for the logs of a job without checkpoints: {}", error.message()));
  }
  RunFolder folder(parent / uid);
  std::filesystem::create_directories(folder.logs(), error);
  if (error) {
    return absl::InvalidArgumentError(
        fmt::format("spec.checkpoint.path: cannot create {}: {}", folder.logs(), error.message()));
  }
  return folder;
}

std::string RunFolder::RecordAlgorithm(const std::string& algorithm) const {
  constexpr int kLongest = 32;
  const std::string path = logs() + "/algorithm";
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
    return absl::InvalidArgumentError(
        fmt::format("--profile must be a writable folder, got {}: {}", path, error.message()));
  }
  return folder.string();
}

}  // namespace grapevine::files
