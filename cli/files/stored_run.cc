#include "cli/files/stored_run.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <optional>
#include <ranges>
#include <tuple>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "api/checkpoint_file.h"
#include "api/field_reader.h"
#include "api/object_meta.h"
#include "base/host_name.h"
#include "base/volume_read.h"
#include "cli/files/checkpoint_header.h"
#include "cli/files/job_file.h"
#include "cli/files/run_lock.h"
#include "cli/files/run_recorder.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

namespace fs = std::filesystem;

constexpr size_t kShortestPrefix = 4;
constexpr size_t kMostSuggested = 5;
constexpr Duration kLongestSilence = 12 * RunRecorder::kPeriod;

// Some cluster file systems have no locks, or only locks that other nodes do not see.
bool IsRunning(const RunFolder& folder, const RunRecord& record) {
  const RunLock::State lock = RunLock::StateOf(folder);
  if (lock == RunLock::State::kHeld) return true;
  if (record.state != kRunningState) return false;
  if (lock == RunLock::State::kFree && record.host == HostName()) return false;
  const auto updated = api::ParseWallTime(record.updated);
  return updated && *updated > std::chrono::system_clock::now() - kLongestSilence;
}

std::string LastChangeOf(const std::string& path) {
  std::error_code error;
  const fs::file_time_type changed = fs::last_write_time(path, error);
  return error ? "" : api::FormatMicroTime(std::chrono::file_clock::to_sys(changed));
}

// A damaged file counts by its name, so that it causes an error, and no older model is taken.
// REQUIRES: the run has checkpoints.
std::string NewestOf(const StoredRun& run) {
  const auto rank = [&run](const std::string& file) {
    const std::optional<int64_t> in_name = api::SamplesInName(file);
    std::optional<int64_t> samples = in_name;
    if (const auto header = ReadCheckpointHeader(file); header.ok()) {
      const bool of_run =
          run.is_own_folder ? header->job_uid == run.folder.uid() : !header->job_uid.empty();
      samples = of_run ? std::optional(header->samples) : std::nullopt;
    }
    return std::tuple(samples, samples == in_name, file);
  };
  return std::get<std::string>(std::ranges::max(run.checkpoints | std::views::transform(rank)));
}

absl::StatusOr<StoredRun> RunAtPath(const std::string& path) {
  std::error_code error;
  fs::path found = fs::canonical(path, error);
  // A run's folder may be a link to a folder with another name.
  if (const fs::path given = (fs::path(path) / "").parent_path();
      !error && IsUid(given.filename().string())) {
    found = fs::canonical(("." / given).parent_path(), error) / given.filename();
  }
  if (error) return VolumeReadError(error.value(), "cannot read " + path);
  const bool is_file = found.extension() == api::kCheckpointExtension;
  StoredRun run = ReadRun(RunFolder(is_file ? found.parent_path() : found));
  if (is_file) run.named_file = found;
  if (is_file || run.is_own_folder || !run.checkpoints.empty()) return run;
  return absl::NotFoundError(fmt::format("{} is not a run's folder or a checkpoint", path));
}

absl::Status NoSuchRun(const std::string& name, const std::string& checkpoints,
                       const std::vector<StoredRun>& runs) {
  std::vector<std::string> titles;
  for (const StoredRun& run : runs | std::views::reverse) titles.push_back(run.Title());
  std::vector<std::string> nearest;
  while (nearest.size() < kMostSuggested) {
    const std::string title = api::Nearest(name, titles);
    if (title.empty()) break;
    std::erase(titles, title);
    nearest.push_back(title);
  }
  titles.resize(std::min(titles.size(), kMostSuggested));
  return absl::NotFoundError(
      fmt::format("there is no run {} in {}; {}", name, checkpoints,
                  nearest.empty() ? "the latest are " + absl::StrJoin(titles, ", ")
                                  : "did you mean " + absl::StrJoin(nearest, " or ") + "?"));
}

absl::StatusOr<StoredRun> RunInFolder(const std::string& name, const std::string& checkpoints) {
  absl::StatusOr<std::vector<StoredRun>> runs = ListRuns(checkpoints);
  if (!runs.ok() && !absl::IsNotFound(runs.status())) return runs.status();
  if (!runs.ok() || runs->empty()) {
    return absl::NotFoundError(
        fmt::format("there {} in {}; go to the folder in which the run was started, or give its "
                    "path, as in PROJECT/checkpoints/NAME",
                    name.empty() ? "are no runs" : "is no run " + name, checkpoints));
  }
  if (name.empty()) {
    // Without a record, the time may be that of a copy.
    const auto last = std::ranges::find_last_if(
        *runs, [](const StoredRun& run) { return run.record.state != kUnknownState; });
    return std::move(last.empty() ? runs->back() : last.front());
  }
  std::vector<const StoredRun*> named;
  std::vector<const StoredRun*> by_prefix;
  for (const StoredRun& run : *runs) {
    const std::string uid = run.folder.uid();
    if (uid == name) return run;
    if (run.record.name == name) named.push_back(&run);
    if (name.size() >= kShortestPrefix && uid.starts_with(name)) by_prefix.push_back(&run);
  }
  const std::vector<const StoredRun*>& matching = named.empty() ? by_prefix : named;
  if (matching.empty()) return NoSuchRun(name, checkpoints, *runs);
  if (matching.size() == 1) return *matching.front();
  const auto add_uid = [](std::string* text, const StoredRun* run) { *text += run->folder.uid(); };
  return absl::InvalidArgumentError(fmt::format("several runs match {}; give one of these ids: {}",
                                                name, absl::StrJoin(matching, ", ", add_uid)));
}

}  // namespace

std::string StoredRun::Title() const {
  if (!record.name.empty()) return record.name;
  const std::string uid = folder.uid();
  return IsUid(uid) ? uid.substr(0, kShownId) : uid;
}

absl::StatusOr<std::string> StoredRun::Checkpoint() const {
  if (!named_file.empty()) return named_file;
  if (checkpoints.empty()) return absl::NotFoundError(Title() + " has no checkpoint");
  return NewestOf(*this);
}

bool StoredRun::MeansNewest() const {
  return named_file.empty() || (!checkpoints.empty() && named_file == NewestOf(*this));
}

std::string StoredRun::StillRunning() const {
  return fmt::format("{} is still running; use grapevine stop {}, or delete {} if its node is down",
                     Title(), ArgumentFor(folder, Title()), folder.lock_file());
}

StoredRun ReadRun(const RunFolder& folder) {
  StoredRun run{.folder = folder};
  absl::StatusOr<RunRecord> record = ReadRunRecord(folder);
  if (record.ok()) run.record = std::move(*record);
  if (!absl::IsNotFound(record.status())) run.problem = record.status();
  absl::StatusOr<std::vector<std::string>> checkpoints = folder.Checkpoints();
  run.problem.Update(checkpoints.status());
  if (checkpoints.ok()) run.checkpoints = *std::move(checkpoints);
  // Other programs name folders by UIDs too. One that cannot be read is judged by its name.
  std::error_code ignored;
  const bool looks_like_run =
      (!run.checkpoints.empty() && api::SamplesInName(run.checkpoints.back())) ||
      absl::IsUnavailable(run.problem) || fs::exists(folder.lock_file(), ignored);
  run.is_own_folder =
      IsUid(folder.uid()) && (looks_like_run || fs::exists(folder.record_file(), ignored));
  run.running = IsRunning(folder, run.record);
  if (!record.ok()) {
    run.record.started = LastChangeOf(folder.path());
    run.record.state = run.running                         ? kRunningState
                       : absl::IsDataLoss(record.status()) ? "Damaged"
                                                           : kUnknownState;
  } else if (run.record.state == kRunningState && !run.running) {
    // It may have ended since its record was read.
    if (const auto last = ReadRunRecord(folder); last.ok()) run.record = *last;
    if (run.record.state == kRunningState) {
      run.record.state = kCrashedState;
      run.record.message = "its process has ended without a result, as by SIGKILL or a reboot";
    }
  }
  return run;
}

absl::StatusOr<std::vector<StoredRun>> ListRuns(const std::string& checkpoints) {
  const auto entries = ListFolder(checkpoints);
  if (!entries.ok()) return entries.status();
  std::vector<StoredRun> runs;
  for (const fs::path& entry : *entries) {
    const RunFolder folder(entry);
    if (!IsUid(folder.uid())) continue;
    StoredRun run = ReadRun(folder);
    if (run.is_own_folder) runs.push_back(std::move(run));
  }
  std::ranges::sort(runs, {},
                    [](const StoredRun& run) -> const std::string& { return run.record.started; });
  return runs;
}

absl::StatusOr<StoredRun> FindRun(const std::string& run, const std::string& checkpoints) {
  std::error_code ignored;
  const bool exists = fs::exists(run, ignored);
  if (run.contains('/')) {
    const fs::path path(run);
    if (exists || !path.has_filename()) return RunAtPath(run);
    return RunInFolder(path.filename(), path.parent_path());
  }
  absl::StatusOr<StoredRun> found = RunInFolder(run, checkpoints);
  if (!absl::IsNotFound(found.status()) || !exists) return found;
  absl::StatusOr<StoredRun> at_path = RunAtPath(run);
  return at_path.ok() ? at_path : found;
}

absl::StatusOr<StoredRun> FindExactRun(const std::string& run, const std::string& checkpoints) {
  const bool may_be_path = run.contains('/') || IsUid(run);
  auto found = may_be_path ? FindRun(run, checkpoints) : RunInFolder(run, checkpoints);
  if (!found.ok()) return found;
  if (!found->named_file.empty() || !found->is_own_folder) {
    return absl::InvalidArgumentError(run + " is not a run's folder");
  }
  const std::string name = fs::path(run).filename();
  std::error_code ignored;
  if (name == found->folder.uid() || (!name.empty() && name == found->record.name) ||
      (may_be_path && fs::equivalent(run, found->folder.path(), ignored))) {
    return found;
  }
  return absl::NotFoundError(
      fmt::format("there is no run {} in {}; delete needs a whole name or UID, and this is only "
                  "the beginning of {}",
                  name, found->folder.parent(), found->folder.uid()));
}

std::string ArgumentFor(const RunFolder& folder, const std::string& name) {
  std::error_code ignored;
  const bool is_here = fs::equivalent(folder.parent(), kDefaultCheckpointPath, ignored);
  return ShellWords({is_here ? name : folder.parent() + "/" + name});
}

std::string ShellWords(const std::vector<std::string>& words) {
  return absl::StrJoin(words, " ", [](std::string* text, const std::string& word) {
    const bool plain = !word.empty() && std::ranges::all_of(word, [](char c) {
      return absl::ascii_isalnum(c) || std::string_view("%+,-./:=@_").contains(c);
    });
    *text += plain ? word : "'" + absl::StrReplaceAll(word, {{"'", "'\\''"}}) + "'";
  });
}

}  // namespace grapevine::files
