#include "worker/checkpoint/retention.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <system_error>
#include <utility>
#include <vector>

#include "api/checkpoint_file.h"
#include "base/log.h"
#include "worker/checkpoint/file.h"
#include "worker/checkpoint/frozen_files.h"

namespace grapevine::checkpoint {
namespace {

namespace fs = std::filesystem;

// A writer writes all the time, so a temporary file untouched for this long is abandoned.
constexpr std::chrono::minutes kAbandonedAfter{10};

// All files in the folder; as many as were found if it cannot be read.
std::vector<fs::path> FilesIn(const fs::path& folder, std::error_code& error) {
  std::vector<fs::path> files;
  for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
       entry.increment(error)) {
    files.push_back(entry->path());
  }
  return files;
}

std::vector<fs::path> FilesIn(const fs::path& folder) {
  std::error_code ignored;
  return FilesIn(folder, ignored);
}

// The job's complete checkpoints, the one with the most samples first.
std::vector<Found> WholeOnes(const std::string& path, const std::string& job_uid) {
  std::vector<Found> found;
  for (const fs::path& file : FilesIn(fs::path(path) / job_uid)) {
    if (file.extension() != api::kCheckpointExtension) continue;
    auto manifest = ReadManifest(file.string());
    if (!manifest.ok()) {
      LogWarn("checkpoint ignored: {}", std::string(manifest.status().message()));
    } else if (manifest->job_uid != job_uid) {
      LogWarn("checkpoint ignored: {}: belongs to job {}", file.string(), manifest->job_uid);
    } else {
      found.push_back({file.string(), *std::move(manifest)});
    }
  }
  std::sort(found.begin(), found.end(), [](const Found& a, const Found& b) {
    return std::pair(a.manifest.samples, a.file) > std::pair(b.manifest.samples, b.file);
  });
  return found;
}

void DeleteAbandoned(const fs::path& folder) {
  for (const fs::path& file : FilesIn(folder)) {
    if (file.extension() != kTemporaryExtension) continue;
    std::error_code error;
    const auto written = fs::last_write_time(file, error);
    if (!error && written + kAbandonedAfter < fs::file_time_type::clock::now())
      fs::remove(file, error);
  }
}

// Removes from `names` the frozen files that a writer is about to refer to: see FrozenFiles::Refer.
void EraseReserved(const fs::path& folder, std::set<std::string>& names) {
  std::error_code error;
  for (const fs::path& file : FilesIn(folder / kFrozenFolder, error)) {
    if (file.extension() == kTemporaryExtension) names.erase(FrozenNameOf(file.string()));
  }
  if (error) names.clear();
}

// Removes from `names` those that a checkpoint refers to. One that cannot be read may refer to any.
void EraseReferredTo(const fs::path& folder, std::set<std::string>& names) {
  std::error_code error;
  for (const fs::path& file : FilesIn(folder, error)) {
    if (file.extension() != api::kCheckpointExtension) continue;
    const absl::StatusOr<Manifest> manifest = ReadManifest(file.string());
    if (!manifest.ok()) return names.clear();
    names.erase(manifest->frozen);
  }
  if (error) names.clear();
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

std::optional<Found> FindNewest(const std::string& path, const std::string& job_uid,
                                const std::set<std::string>& unreadable) {
  for (Found& found : WholeOnes(path, job_uid)) {
    if (!unreadable.contains(found.file)) return std::move(found);
    LogWarn("checkpoint ignored: {}: its tensors could not be read", found.file);
  }
  return std::nullopt;
}

void Retain(const std::string& path, const std::string& job_uid, int32_t keep,
            const std::string& written, const std::set<std::string>& unreadable,
            const std::function<absl::Status(const std::string& file)>& check) {
  auto whole = WholeOnes(path, job_uid);
  std::erase_if(whole, [&](const Found& found) { return unreadable.contains(found.file); });
  std::error_code ignored;
  // First `written`: if the job's progress was set back, it has fewer samples than older files.
  const auto is_written = [&](const Found& found) {
    return fs::equivalent(found.file, written, ignored);
  };
  std::stable_partition(whole.begin(), whole.end(), is_written);
  int32_t missing = std::max(keep, 1);
  const bool checks = check && std::ssize(whole) > missing;
  for (const Found& found : whole) {
    if (missing == 0) {
      fs::remove(found.file, ignored);
      continue;
    }
    const absl::Status status = checks && !is_written(found) ? check(found.file) : absl::OkStatus();
    if (status.ok()) {
      --missing;
    } else {
      LogWarn("checkpoint ignored: {}: {}", found.file, std::string(status.message()));
    }
  }
  const fs::path folder = fs::path(path) / job_uid;
  DeleteAbandoned(folder);
  DeleteAbandoned(folder / kFrozenFolder);
  DeleteUnusedFrozen(folder);
}

}  // namespace grapevine::checkpoint
