#include "worker/checkpoint/frozen_files.h"

#include <fmt/format.h>
#include <unistd.h>

#include <filesystem>

#include "api/checkpoint_file.h"
#include "base/log.h"
#include "base/volume_read.h"

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;

constexpr size_t kNameLength = 16;

absl::Status CheckStillComplete(const std::string& path) {
  absl::Status status =
      RetryWhileUnavailable([&] { return TensorReader(path).contents().status(); });
  if (IsReadDenied(status)) return absl::OkStatus();
  if (status.ok() || absl::IsUnavailable(status)) return status;
  return absl::UnavailableError(
      fmt::format("its frozen tensors were deleted or damaged: {}", std::string(status.message())));
}

absl::Status CheckUndamaged(const std::string& path, const OnProgress& progress) {
  TensorReader file(path, progress);
  return file.contents().ok() ? file.ReadAll({}) : file.contents().status();
}

}  // namespace

bool IsFrozenName(std::string_view name) {
  return name.size() == kNameLength && name.find_first_not_of("0123456789abcdef") == name.npos;
}

std::string FrozenPath(const std::string& job_folder, const std::string& name) {
  return (fs::path(job_folder) / api::kFrozenFolder / (name + api::kCheckpointExtension)).string();
}

std::string FrozenNameOf(const std::string& path) {
  const std::string file = fs::path(path).filename().string();
  return file.substr(0, file.find('.'));
}

std::set<std::string> FrozenNamesIn(const std::string& job_folder) {
  std::set<std::string> names;
  const auto files = ListFolder(fs::path(job_folder) / api::kFrozenFolder);
  if (!files.ok()) return names;
  for (const fs::path& file : *files) {
    if (file.extension() == api::kCheckpointExtension && IsFrozenName(file.stem().string())) {
      names.insert(file.stem().string());
    }
  }
  return names;
}

std::vector<std::string> FrozenFiles::Stored(const std::string& checkpoint) {
  const std::string folder = FolderOf(checkpoint);
  std::vector<std::string> stored;
  for (const std::string& name : FrozenNamesIn(folder)) {
    const std::string path = FrozenPath(folder, name);
    const absl::Status status = verified_.contains(path) ? TensorReader(path).contents().status()
                                                         : CheckUndamaged(path, progress_);
    if (status.ok()) {
      verified_.insert(path);
      stored.push_back(name);
    } else {
      verified_.erase(path);
      LogWarn("frozen tensors ignored: {}", std::string(status.message()));
    }
  }
  return stored;
}

absl::Status FrozenFiles::Refer(const std::string& checkpoint, const std::string& name,
                                std::span<const std::byte> tensors,
                                const std::function<absl::Status()>& write) {
  if (!IsFrozenName(name)) {
    return absl::InvalidArgumentError("the script's name for its frozen tensors is malformed");
  }
  const std::string path = FrozenPath(FolderOf(checkpoint), name);
  const std::string reservation = TemporaryName(path);
  absl::Status status = CreateEmpty(reservation);
  if (status.ok()) status = tensors.empty() ? CheckStillComplete(path) : Store(path, tensors);
  if (status.ok()) status = write();
  // A reservation expires like any temporary file, and may come too late for a Retain under way.
  if (status.ok()) status = CheckStillComplete(path);
  unlink(reservation.c_str());
  return status;
}

absl::Status FrozenFiles::Store(const std::string& path, std::span<const std::byte> tensors) {
  auto contents = ContentsOf(tensors);
  if (!contents.ok()) return contents.status();
  // Earlier checkpoints may need a file of this name, so only a damaged one is replaced.
  absl::Status status = RetryWhileUnavailable([&] { return CheckUndamaged(path, progress_); });
  if (status.ok() || (absl::IsUnavailable(status) && !IsReadDenied(status))) return status;
  contents->header.metadata.clear();
  std::error_code ignored;
  if (IsReadDenied(status) && fs::file_size(path, ignored) == FileBytes(contents->header)) {
    return absl::OkStatus();
  }
  status = WriteTensors(
      path, contents->header,
      [&](const WritePiece& write) { return write(tensors.subspan(contents->tensors_at)); },
      progress_);
  if (status.ok()) verified_.insert(path);
  return status;
}

}  // namespace grapevine::checkpoint
