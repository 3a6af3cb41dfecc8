#include "worker/checkpoint/frozen_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "api/checkpoint_file.h"
#include "base/log.h"
#include "base/volume_read.h"
#include "worker/wire/average.h"

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;

constexpr size_t kNameLength = 16;
constexpr char kChecksum[] = "crc32c";
constexpr size_t kPieceBytes = 1 << 20;

std::string ChecksumText(uint32_t crc) { return fmt::format("{:08x}", crc); }

absl::Status CheckStillComplete(const std::string& path) {
  absl::Status status = RetryWhileUnavailable([&] { return FrozenFile(path).contents().status(); });
  if (IsReadDenied(status)) return absl::OkStatus();
  if (status.ok() || absl::IsUnavailable(status)) return status;
  return absl::UnavailableError(
      fmt::format("its frozen tensors were deleted or damaged: {}", std::string(status.message())));
}

absl::Status CheckUndamaged(const std::string& path) {
  const FrozenFile file(path);
  if (!file.contents().ok()) return file.contents().status();
  std::vector<char> piece(kPieceBytes);
  return file.Read(piece);
}

}  // namespace

bool IsFrozenName(std::string_view name) {
  return name.size() == kNameLength && name.find_first_not_of("0123456789abcdef") == name.npos;
}

std::string FrozenPath(const std::string& job_folder, const std::string& name) {
  return (fs::path(job_folder) / kFrozenFolder / (name + api::kCheckpointExtension)).string();
}

std::string FrozenNameOf(const std::string& path) {
  const std::string file = fs::path(path).filename().string();
  return file.substr(0, file.find('.'));
}

std::set<std::string> FrozenNamesIn(const std::string& job_folder) {
  std::set<std::string> names;
  const auto files = ListFolder(fs::path(job_folder) / kFrozenFolder);
  if (!files.ok()) return names;
  for (const fs::path& file : *files) {
    if (file.extension() == api::kCheckpointExtension && IsFrozenName(file.stem().string())) {
      names.insert(file.stem().string());
    }
  }
  return names;
}

FrozenFile::FrozenFile(const std::string& path)
    : path_(path), file_(path, O_RDONLY | O_NONBLOCK), contents_(ReadContents(path, file_)) {}

absl::Status FrozenFile::Read(std::span<char> memory) const {
  uint32_t crc = 0;
  for (uint64_t done = 0; done < contents_->tensor_bytes;) {
    const std::span<char> piece =
        memory.first(std::min<uint64_t>(memory.size(), contents_->tensor_bytes - done));
    if (auto status = file_.Read(contents_->tensors_at + done, piece); !status.ok()) return status;
    crc = wire::Crc32c(std::as_bytes(piece), crc);
    done += piece.size();
  }
  const auto& metadata = contents_->header.metadata;
  const auto stored = metadata.find(kChecksum);
  if (stored != metadata.end() && stored->second == ChecksumText(crc)) return absl::OkStatus();
  return absl::DataLossError(
      fmt::format("{}: the file is damaged: its tensors do not match its checksum", path_));
}

std::vector<std::string> FrozenFiles::Stored(const std::string& checkpoint) {
  const std::string folder = FolderOf(checkpoint);
  std::vector<std::string> stored;
  for (const std::string& name : FrozenNamesIn(folder)) {
    const std::string path = FrozenPath(folder, name);
    const absl::Status status =
        verified_.contains(path) ? FrozenFile(path).contents().status() : CheckUndamaged(path);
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
  absl::Status status = RetryWhileUnavailable([&] { return CheckUndamaged(path); });
  if (status.ok() || (absl::IsUnavailable(status) && !IsReadDenied(status))) return status;
  const std::span<const std::byte> values = tensors.subspan(contents->tensors_at);
  contents->header.metadata = {{kChecksum, ChecksumText(wire::Crc32c(values, 0))}};
  std::error_code ignored;
  const uint64_t bytes = EncodeFileHeader(contents->header).size() + values.size();
  if (IsReadDenied(status) && fs::file_size(path, ignored) == bytes) return absl::OkStatus();
  status = WriteTensors(path, contents->header, values);
  if (status.ok()) verified_.insert(path);
  return status;
}

}  // namespace grapevine::checkpoint
