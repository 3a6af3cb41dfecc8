#include "worker/checkpoint/retention.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <system_error>
#include <tuple>
#include <utility>
#include <vector>

#include "api/checkpoint_file.h"
#include "base/log.h"
#include "base/volume_read.h"
#include "worker/checkpoint/file.h"
#include "worker/checkpoint/frozen_files.h"

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;

// A writer writes all the time, so a temporary file untouched for this long is abandoned.
constexpr std::chrono::minutes kAbandonedAfter{10};

// False for a user's copy, also if it has the name of another checkpoint.
bool HasOwnName(const Found& found) {
  return api::SamplesInName(found.file) == found.manifest.samples;
}

// The checkpoints in a job's folder.
struct Inventory {
  std::vector<Found> whole;  // the one with the most samples first, and before its copies
  // Of the others: the last one that is named after its samples, and why that or any was skipped.
  std::string skipped_file;
  std::string skipped;
  bool skipped_complete = false;  // one of them was written to its end
  // Of the files that the volume has failed to read: the last one that is named after its samples,
  // and an error.
  std::string unknown;
  absl::Status unknown_error;
};

absl::StatusOr<Inventory> TakeInventory(const fs::path& folder, const std::string& job_uid,
                                        const std::set<std::string>& unreadable) {
  auto files = ListFolder(folder);
  if (!files.ok()) return files.status();
  std::ranges::sort(*files);
  Inventory inventory;
  for (const fs::path& file : *files) {
    if (file.extension() != api::kCheckpointExtension) continue;
    auto manifest = ReadManifest(file.string());
    std::string why(manifest.status().message());
    if (manifest.ok() && manifest->job_uid != job_uid) {
      why = fmt::format("{}: belongs to job {}", file.string(), manifest->job_uid);
    } else if (manifest.ok() && unreadable.contains(file.string())) {
      why = fmt::format("{}: its tensors could not be read", file.string());
    }
    if (why.empty()) {
      inventory.whole.push_back({file.string(), *std::move(manifest)});
      continue;
    }
    const bool numbered = api::SamplesInName(file).has_value();
    // A file that is gone since the listing may have been replaced by a newer one.
    std::error_code ignored;
    const bool gone = absl::IsNotFound(manifest.status()) && !fs::is_symlink(file, ignored);
    if (gone || absl::IsUnavailable(manifest.status())) {
      LogWarn("cannot read a checkpoint: {}", why);
      if (numbered) inventory.unknown = file.string();
      if (numbered || inventory.unknown.empty())
        inventory.unknown_error = absl::UnavailableError(why);
    } else {
      LogWarn("checkpoint ignored: {}", why);
      if (numbered) inventory.skipped_file = file.string();
      if (numbered || inventory.skipped_file.empty()) inventory.skipped = why;
      if (manifest.ok()) inventory.skipped_complete = true;
    }
  }
  std::ranges::sort(inventory.whole, std::greater(), [](const Found& found) {
    return std::tuple(found.manifest.samples, HasOwnName(found), found.file);
  });
  return inventory;
}

absl::StatusOr<Found> FindNewestOnce(const std::string& path, const std::string& job_uid,
                                     const std::set<std::string>& unreadable) {
  const fs::path folder = fs::path(path) / job_uid;
  auto inventory = TakeInventory(folder, job_uid, unreadable);
  if (!inventory.ok()) return inventory.status();
  if (!inventory->whole.empty()) {
    // The names that workers give sort by samples. `newest` may be a user's copy with another name.
    Found& newest = inventory->whole.front();
    const std::string name = api::CheckpointFile(path, job_uid, newest.manifest.samples);
    if (inventory->skipped_file > name) newest.skipped = inventory->skipped;
    if (name >= inventory->unknown) return std::move(newest);
  }
  if (!inventory->unknown_error.ok()) return inventory->unknown_error;
  if (inventory->skipped.empty()) {
    return absl::NotFoundError(fmt::format("{} has no checkpoint", folder.string()));
  }
  if (inventory->skipped_complete) return absl::DataLossError(inventory->skipped);
  const absl::StatusOr<bool> in_place = CannotRename(folder.string());
  if (!in_place.ok()) {
    return absl::UnavailableError(
        fmt::format("{}: {}", inventory->skipped, std::string(in_place.status().message())));
  }
  // There, the writer of the first checkpoint may have died.
  return *in_place ? absl::NotFoundError(inventory->skipped)
                   : absl::DataLossError(inventory->skipped);
}

// Whether the frozen tensors that it refers to, if any, are there.
absl::Status CheckFrozen(const Found& found) {
  if (found.manifest.frozen.empty()) return absl::OkStatus();
  return TensorReader(FrozenPath(FolderOf(found.file), found.manifest.frozen)).contents().status();
}

// Whether it is the temporary file of a checkpoint or of frozen tensors.
bool IsOwnTemporary(const fs::path& file) {
  const fs::path name = FinalName(file);
  return api::SamplesInName(name) ||
         (name.extension() == api::kCheckpointExtension && IsFrozenName(name.stem().string()));
}

// `keep_complete`: a complete one may have the only copy of the model.
void DeleteAbandoned(const fs::path& folder, bool keep_complete) {
  const auto files = ListFolder(folder);
  if (!files.ok()) return;
  for (const fs::path& file : *files) {
    if (!IsOwnTemporary(file)) continue;
    std::error_code error;
    const auto written = fs::last_write_time(file, error);
    if (error || written + kAbandonedAfter >= fs::file_time_type::clock::now()) continue;
    if (keep_complete && !absl::IsInvalidArgument(ReadManifest(file.string()).status())) continue;
    fs::remove(file, error);
  }
}

// Removes from `names` the frozen files that a writer is about to refer to: see FrozenFiles::Refer.
void EraseReserved(const fs::path& folder, std::set<std::string>& names) {
  const auto files = ListFolder(folder / api::kFrozenFolder);
  if (!files.ok()) return names.clear();
  for (const fs::path& file : *files) {
    if (IsOwnTemporary(file)) names.erase(FrozenNameOf(file.string()));
  }
}

// Removes from `names` those that a checkpoint refers to, or a copy with any name. A checkpoint
// that cannot be read may refer to any.
void EraseReferredTo(const fs::path& folder, std::set<std::string>& names) {
  const auto files = ListFolder(folder);
  if (!files.ok()) return names.clear();
  for (const fs::path& file : *files) {
    if (names.empty()) return;
    const absl::StatusOr<Manifest> manifest = ReadManifest(file.string());
    if (manifest.ok()) {
      names.erase(manifest->frozen);
    } else if (file.extension() == api::kCheckpointExtension ||
               (absl::IsUnavailable(manifest.status()) && !IsReadDenied(manifest.status()))) {
      names.clear();
    }
  }
}

void DeleteUnusedFrozen(const fs::path& folder) {
  std::set<std::string> names = FrozenNamesIn(folder.string());
  if (names.empty()) return;
  // First the reservations: a writer ends its own only once its checkpoint is there.
  EraseReserved(folder, names);
  EraseReferredTo(folder, names);
  EraseReserved(folder, names);  // of writers that have begun meanwhile
  std::error_code ignored;
  for (const std::string& name : names) fs::remove(FrozenPath(folder.string(), name), ignored);
}

}  // namespace

absl::StatusOr<Found> FindNewest(const std::string& path, const std::string& job_uid,
                                 const std::set<std::string>& unreadable) {
  if (path.empty()) return absl::NotFoundError("the job keeps no checkpoints");
  return RetryWhileUnavailable([&] { return FindNewestOnce(path, job_uid, unreadable); });
}

absl::Status CheckNoneExists(const std::string& path, const std::string& job_uid) {
  const absl::StatusOr<Found> newest = FindNewest(path, job_uid);
  if (absl::IsNotFound(newest.status())) return absl::OkStatus();
  if (!newest.ok()) return newest.status();
  return absl::AlreadyExistsError(
      fmt::format("{} was written after this worker had started", newest->file));
}

void Retain(const std::string& path, const std::string& job_uid, int32_t keep,
            const std::string& written, const std::set<std::string>& unreadable,
            const std::function<absl::Status(const std::string& file)>& check) {
  const fs::path folder = fs::path(path) / job_uid;
  auto inventory = TakeInventory(folder, job_uid, unreadable);
  if (!inventory.ok()) {
    LogWarn("old checkpoints are kept: {}", std::string(inventory.status().message()));
    return;
  }
  std::vector<Found>& whole = inventory->whole;
  std::erase_if(whole, std::not_fn(HasOwnName));
  const auto is_written = [&](const Found& found) {
    return fs::path(found.file).filename() == fs::path(written).filename();
  };
  if (!written.empty()) {
    const auto own = std::ranges::find_if(whole, is_written);
    if (own == whole.end()) {
      LogWarn("old checkpoints are kept: {} cannot be read", written);
      return;
    }
    std::erase_if(whole, [samples = own->manifest.samples](const Found& found) {
      return found.manifest.samples > samples;
    });
    std::stable_partition(whole.begin(), whole.end(), is_written);
  }
  std::error_code ignored;
  int32_t missing = std::max(keep, 1);
  const bool checks = check && std::ssize(whole) > missing;
  for (const Found& found : whole) {
    if (missing == 0) {
      fs::remove(found.file, ignored);
      continue;
    }
    absl::Status status = CheckFrozen(found);
    if (status.ok() && checks && !is_written(found)) status = check(found.file);
    if (status.ok()) {
      --missing;
    } else {
      LogWarn("checkpoint ignored: {}: {}", found.file, std::string(status.message()));
    }
  }
  DeleteAbandoned(folder, /*keep_complete=*/whole.empty());
  DeleteAbandoned(folder / api::kFrozenFolder, /*keep_complete=*/false);
  DeleteUnusedFrozen(folder);
}

}  // namespace grapevine::checkpoint
