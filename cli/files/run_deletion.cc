#include "cli/files/run_deletion.h"

#include <algorithm>
#include <filesystem>
#include <regex>

#include "absl/strings/str_join.h"
#include "api/checkpoint_file.h"
#include "api/object_fields.h"
#include "base/volume_read.h"
#include "cli/files/checkpoint_header.h"
#include "cli/files/run_lock.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

namespace fs = std::filesystem;

// All that a run writes in its folder, besides its checkpoints and the one in from/. Some are left
// only if it is killed. A file that is missing here stays, and so does the folder.
constexpr const char* kWrittenFiles[] = {
    R"(\.lock|\.cannot-rename|world-size|from/source|logs/algorithm)",
    R"((grapevine-run|machines)\.json(\.\w{6}\.draft)?)",
    R"((web-ui|\.request-stop|\.request-scale)\.key(\.\w{6}\.draft)?)",
    R"(\.\w{6}-(token\.key|stop)|\.mark-\w{8}|slurm-.*-[\d_]+-\d+\.json)",
    R"((output|logs/grapevine)\.log(\.1|\.new)?)",
    R"(\d{15}\.safetensors\.[\da-f]{16}\.tmp)",
    R"((from/)?frozen/[\da-f]{16}\.safetensors(\.[\da-f]{16}\.(tmp|safetensors))?)",
    R"(curves/[^/]+/events\.out\.tfevents\.\d+\.\d{6})",
    R"(started/(lock|([-\da-f]{36}|prepared)\.\d+))"};
constexpr char kWrittenFolders[] = "logs|frozen|from|from/frozen|curves|started";

// `name` is relative to the run's folder, here and below.
bool IsWrittenFolder(const StoredRun& run, const fs::path& name) {
  if (name.parent_path() == api::kCurvesFolder) {
    return run.record.name.empty() || name.filename() == run.record.name;
  }
  static const std::regex kNames(kWrittenFolders);
  return std::regex_match(name.string(), kNames);
}

// A pod's name begins with that of its job, which may differ between the starts of a run.
bool IsWorkersLog(const RunRecord& record, const fs::path& name) {
  static const std::regex kName(R"(logs/[-.a-z\d]+(-(0|[1-9]\d*)){2}\.log(\.1|\.new)?)");
  const auto is_of_job = [&name](const nlohmann::json& settings) {
    const std::string job = api::Text(api::Child(settings, "metadata"), "name");
    return !job.empty() && name.filename().string().starts_with(job + "-");
  };
  return std::regex_match(name.string(), kName) &&
         (is_of_job(record.settings) ||
          std::ranges::any_of(record.earlier_starts, is_of_job, &EarlierStart::settings));
}

bool IsWrittenFile(const StoredRun& run, const fs::path& name) {
  const fs::path file = run.folder.path() / name;
  if (const auto samples = api::SamplesInName(name); samples && !name.has_parent_path()) {
    const auto header = ReadCheckpointHeader(file);  // a write that was cut off may have none
    return !header.ok() || (header->job_uid == run.folder.uid() && header->samples == *samples);
  }
  static const std::regex kNames(absl::StrJoin(kWrittenFiles, "|"));
  if (std::regex_match(name.string(), kNames) || IsWorkersLog(run.record, name)) return true;
  return name.parent_path() == "from" &&
         file == run.folder.FirstWeightsFile(run.folder.KeptSource().value_or(""));
}

struct Contents {
  std::vector<fs::path> files;    // that the run has written
  std::vector<fs::path> folders;  // likewise, each after those in it
  KeptFiles kept;
};

absl::Status AddContents(const StoredRun& run, const fs::path& inner, Contents& contents) {
  auto entries = ListFolder(run.folder.path() / inner);
  if (!entries.ok()) return entries.status();
  std::ranges::sort(*entries);
  for (const fs::path& entry : *entries) {
    const fs::path name = inner / entry.filename();
    std::error_code ignored;  // the entry then stays
    const fs::file_status status = fs::symlink_status(entry, ignored);
    if (fs::is_directory(status) && IsWrittenFolder(run, name)) {
      if (absl::Status added = AddContents(run, name, contents); !added.ok()) return added;
      contents.folders.push_back(entry);
    } else if (fs::is_regular_file(status) && IsWrittenFile(run, name)) {
      contents.files.push_back(entry);
    } else {
      contents.kept.foreign.push_back(entry);
    }
  }
  return absl::OkStatus();
}

void KeepFrozenTensors(Contents& contents) {
  for (const fs::path kept : contents.kept.foreign) {
    const auto header = ReadCheckpointHeader(kept);
    std::erase_if(contents.files, [&](const fs::path& file) {
      // A file that cannot be read may need any of them.
      const bool needed = header.ok()
                              ? file == header->frozen_file
                              : absl::IsUnavailable(header.status()) &&
                                    file.parent_path() == kept.parent_path() / api::kFrozenFolder;
      if (needed) contents.kept.needed.push_back(file);
      return needed;
    });
  }
  std::ranges::sort(contents.kept.needed);
}

// A folder that is not empty stays.
absl::Status RemoveEach(const std::vector<fs::path>& paths) {
  for (const fs::path& path : paths) {
    std::error_code error;
    fs::remove(path, error);
    if (error && error != std::errc::directory_not_empty) {
      return absl::UnavailableError(
          fmt::format("cannot delete {}: {}", path.string(), error.message()));
    }
  }
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<KeptFiles> DeleteRun(const StoredRun& run) {
  const RunFolder& folder = run.folder;
  auto lock = RunLock::Acquire(folder);  // so that it is not resumed while its checkpoints go
  if (!lock.ok()) return lock.status();
  Contents contents;
  if (absl::Status status = AddContents(run, "", contents); !status.ok()) return status;
  KeepFrozenTensors(contents);
  // These show that it is a run, so they go last.
  std::vector<fs::path> last;
  for (const fs::path file : {folder.record_file(), folder.lock_file()}) {
    if (std::erase(contents.files, file) > 0) last.push_back(file);
  }
  contents.files.append_range(contents.folders);
  if (absl::Status status = RemoveEach(contents.files); !status.ok()) return status;
  lock->reset();  // NFS cannot remove a folder with an open file
  if (contents.kept.foreign.empty()) {
    std::error_code ignored;  // it is gone already
    last.insert(last.end(), {fs::canonical(folder.path(), ignored), folder.path()});
  }
  if (absl::Status status = RemoveEach(last); !status.ok()) return status;
  return contents.kept;
}

}  // namespace grapevine::files
