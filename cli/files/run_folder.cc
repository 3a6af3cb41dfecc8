#include "cli/files/run_folder.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iomanip>
#include <system_error>

#include "absl/strings/ascii.h"
#include "api/checkpoint_file.h"
#include "base/volume_read.h"
#include "cli/files/checkpoint_header.h"
#include "fmt/format.h"

namespace grapevine::files {

namespace {

constexpr char kFromFolder[] = "from";
constexpr char kSourceFile[] = "source";  // in that folder, and written last

std::error_code FlushFiles(const std::filesystem::path& folder) {
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator entry(folder, error), end;
       !error && entry != end; entry.increment(error)) {
    const int fd = open(entry->path().c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0) return {errno, std::generic_category()};
    fsync(fd);  // not all volumes can
    close(fd);
  }
  return error;
}

std::error_code LinkOrCopy(const std::filesystem::path& from, const std::filesystem::path& to) {
  namespace fs = std::filesystem;
  std::error_code error;
  if (fs::equivalent(from, to, error)) return {};
  fs::create_directories(to.parent_path(), error);
  if (!error) fs::remove(to, error);  // a killed start may have left a part
  if (error) return error;
  fs::create_hard_link(fs::canonical(from, error), to, error);
  if (error) fs::copy_file(from, to, error);  // as on another volume
  return error;
}

absl::StatusOr<bool> CanResume(const RunFolder& folder) {
  auto has_checkpoint = RetryWhileUnavailable([&] { return folder.HasCheckpoint(); });
  if (!has_checkpoint.ok() || *has_checkpoint) return has_checkpoint;
  const auto state = folder.ReadHeadState();
  if (!state.ok()) return state.status();
  return state->has_value();
}

}  // namespace

bool IsUid(std::string_view name) {
  constexpr std::string_view kForm = "00000000-0000-0000-0000-000000000000";
  return std::ranges::equal(name, kForm, [](char found, char form) {
    return form == '-' ? found == '-' : absl::ascii_isxdigit(found);
  });
}

absl::StatusOr<std::vector<std::string>> RunFolder::Checkpoints() const {
  absl::StatusOr<std::vector<std::filesystem::path>> files = ListFolder(path_);
  if (!files.ok()) return files.status();
  std::erase_if(*files,
                [](const auto& file) { return file.extension() != api::kCheckpointExtension; });
  std::ranges::sort(*files, {}, [](const std::filesystem::path& file) {
    return std::pair(api::SamplesInName(file), file);
  });
  return std::vector<std::string>(files->begin(), files->end());
}

absl::StatusOr<bool> RunFolder::HasCheckpoint() const {
  const auto files = Checkpoints();
  if (absl::IsNotFound(files.status())) return false;
  if (!files.ok()) return files.status();
  return !files->empty();
}

std::string RunFolder::FirstWeightsFile(const std::string& source) const {
  return std::filesystem::path(path_) / kFromFolder / std::filesystem::path(source).filename();
}

absl::StatusOr<std::string> RunFolder::KeptSource() const {
  auto source = RetryWhileUnavailable(
      [this] { return ReadWholeFile(std::filesystem::path(path_) / kFromFolder / kSourceFile); });
  if (absl::IsNotFound(source.status()) || IsReadDenied(source.status())) return std::string();
  return source;
}

absl::Status RunFolder::KeepFirstWeights(const std::string& source) const {
  namespace fs = std::filesystem;
  const fs::path kept = FirstWeightsFile(source);
  std::error_code error;
  const fs::path file = fs::canonical(source, error);
  // Workers explain what is wrong with a file that is no checkpoint.
  const auto header = RetryWhileUnavailable([&] { return ReadCheckpointHeader(file); });
  if (absl::IsUnavailable(header.status())) return header.status();
  if (const fs::path frozen = header.ok() ? header->frozen_file : "";
      !error && fs::exists(frozen, error)) {
    error = LinkOrCopy(frozen, kept.parent_path() / api::kFrozenFolder / frozen.filename());
  }
  if (!error) error = LinkOrCopy(file, kept);
  if (!error) error = FlushFiles(kept.parent_path());
  if (!error && !(std::ofstream(kept.parent_path() / kSourceFile) << source << std::flush)) {
    error.assign(errno, std::generic_category());
  }
  if (!error) return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("--from: cannot copy {} into the run's folder: {}", source, error.message()));
}

absl::StatusOr<std::optional<std::string>> RunFolder::ReadHeadState() const {
  auto text = RetryWhileUnavailable([this] { return ReadWholeFile(head_state_file()); });
  if (absl::IsNotFound(text.status())) return std::optional<std::string>();
  if (!text.ok()) return text.status();
  return std::optional(*std::move(text));
}

absl::StatusOr<std::string> ChooseUid(const std::string& resume, const std::string& checkpoints) {
  if (resume.empty()) {
    std::string uid;
    std::ifstream("/proc/sys/kernel/random/uuid") >> uid;
    return uid;
  }
  const bool plain =
      std::ranges::all_of(resume, [](char c) { return absl::ascii_isalnum(c) || c == '-'; });
  const RunFolder folder(std::filesystem::path(checkpoints) / resume);
  const absl::StatusOr<bool> can_resume = plain ? CanResume(folder) : false;
  if (!can_resume.ok()) return can_resume.status();
  if (!*can_resume) {
    return absl::InvalidArgumentError(
        fmt::format("--resume must be the name or UID of a run with checkpoints in {}, got {}",
                    checkpoints, resume));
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
  const bool existed = std::filesystem::exists(parent / uid, error) || error;
  std::filesystem::create_directories(folder.logs(), error);
  if (error) {
    return absl::InvalidArgumentError(
        fmt::format("spec.checkpoint.path: cannot create {}: {}", folder.logs(), error.message()));
  }
  const auto resumes = RetryWhileUnavailable([&] { return folder.HasCheckpoint(); });
  if (!resumes.ok() && !IsReadDenied(resumes.status())) return resumes.status();
  folder.resumes_ = resumes.value_or(existed);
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

absl::StatusOr<int> RunFolder::RecordWorldSize(std::optional<int> asked,
                                               std::optional<int> workers) const {
  const std::string path = path_ + "/world-size";
  int first = 0;
  std::ifstream(path) >> first;
  if (resumes_ && first > 0 && asked.value_or(first) != first) {
    return absl::InvalidArgumentError(fmt::format(
        "spec.script.worldSize must be {}, as at the job's first start, got {}; to change only the "
        "number of workers, use --workers",
        first, *asked));
  }
  // Without the file it is a folder of an earlier release, or a copy. Workers check the checkpoint.
  if (resumes_) return first > 0 ? first : asked.value_or(1);
  const int size = asked.value_or(workers.value_or(first));
  if (size <= 0) {
    return absl::InvalidArgumentError(
        "--listen requires the script's world size, which decides its steps and schedules; pass "
        "--set script.worldSize=N, where N is the number of workers on all nodes together");
  }
  std::ofstream(path) << size << '\n';
  return size;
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
