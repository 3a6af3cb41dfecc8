#include "cli/files/run_recorder.h"

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <map>
#include <utility>

#include "absl/strings/ascii.h"
#include "api/checkpoint_file.h"
#include "api/object_meta.h"
#include "base/json_dump.h"
#include "base/run_to_end.h"
#include "base/text.h"
#include "base/volume_read.h"
#include "cli/files/private_write.h"
#include "cli/files/run_lock.h"
#include "fmt/format.h"

namespace grapevine::files {
namespace {

constexpr Duration kGitLimit = 2s;

// The folders of the other runs beside `own`, by their names.
std::map<std::string, RunFolder> NamesBeside(const RunFolder& own) {
  std::map<std::string, RunFolder> names;
  const auto entries = ListFolder(own.parent());
  if (!entries.ok()) return names;
  for (const std::filesystem::path& entry : *entries) {
    const RunFolder folder(entry);
    if (folder.uid() == own.uid() || !IsUid(folder.uid())) continue;
    if (const auto record = ReadRunRecord(folder); record.ok()) names[record->name] = folder;
  }
  return names;
}

std::string NextName(const std::string& job, const std::map<std::string, RunFolder>& taken) {
  const std::string start = job + "-";
  int64_t highest = 0;
  for (const auto& [name, folder] : taken) {
    if (!name.starts_with(start)) continue;
    highest = std::max<int64_t>(highest, ParseNumber<int>(name.substr(start.size())).value_or(0));
  }
  return fmt::format("{}{}", start, highest + 1);
}

Ended Git(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), {"git", "--no-optional-locks"});
  return RunToEnd({.arguments = std::move(arguments), .environment = OwnEnvironment()}, kGitLimit);
}

}  // namespace

RunRecorder::RunRecorder(RunFolder folder, bool is_new)
    : folder_(std::move(folder)),
      is_new_(is_new),
      earlier_(RetryWhileUnavailable([this] { return ReadRunRecord(folder_); })) {}

absl::Status RunRecorder::Begin(RunRecord start, const std::string& job) {
  start.state = kRunningState;
  start.started = api::FormatMicroTime(std::chrono::system_clock::now());
  if (absl::IsFailedPrecondition(earlier_.status())) {
    return absl::InvalidArgumentError(earlier_.status().message());
  }
  record_ = earlier_.ok() ? Restarted(*earlier_, std::move(start)) : std::move(start);
  const auto lock = RunLock::AcquireNames(folder_.parent());
  if (!earlier_.ok() || earlier_->name != record_.name) {
    const std::map<std::string, RunFolder> taken = NamesBeside(folder_);
    if (record_.name.empty()) record_.name = NextName(job, taken);
    if (const auto other = taken.find(record_.name); other != taken.end()) {
      return absl::InvalidArgumentError(fmt::format(
          "--name: {} is taken by the run in {}; choose another name, or use grapevine resume or "
          "grapevine delete for that run",
          record_.name, other->second.path()));
    }
  }
  WriteNow().IgnoreError();
  if (earlier_.ok()) RenameCurves(earlier_->name, record_.name);
  return absl::OkStatus();
}

void RunRecorder::Abandon() {
  std::error_code ignored;  // the run is then listed as one that has crashed
  if (is_new_) {
    std::filesystem::remove_all(folder_.path(), ignored);
  } else if (earlier_.ok()) {
    Write(*earlier_).IgnoreError();
    if (!record_.updated.empty()) RenameCurves(record_.name, earlier_->name);
  } else if (!record_.updated.empty() && !IsUnreadable()) {
    std::filesystem::remove(folder_.record_file(), ignored);
  }
}

absl::Status RunRecorder::Update(const Outcome& outcome, int workers) {
  NoteProgress(outcome, record_);
  record_.workers = workers;
  return FirstFailure(WriteNow());
}

absl::Status RunRecorder::End(const Outcome& outcome) {
  record_.state = ToString(outcome.result);
  record_.message = outcome.message;
  NoteWarning(outcome.warning);
  const bool has_trained = outcome.stats.samples > outcome.stats.samples_before;
  if (earlier_.ok() && outcome.result == JobResult::kFailed && !has_trained) {
    TakeBackChanges(*earlier_, record_);
  }
  return Update(outcome, record_.workers);
}

void RunRecorder::RenameCurves(const std::string& before, const std::string& name) const {
  // An edited record may have any name.
  if (!CheckRunName(before).ok() || !CheckRunName(name).ok()) return;
  const std::filesystem::path curves = std::filesystem::path(folder_.path()) / api::kCurvesFolder;
  std::error_code ignored;  // TensorBoard then shows two runs
  std::filesystem::rename(curves / before, curves / name, ignored);
}

absl::Status RunRecorder::WriteNow() {
  record_.updated = api::FormatMicroTime(std::chrono::system_clock::now());
  return Write(record_);
}

absl::Status RunRecorder::Write(RunRecord record) const {
  if (IsUnreadable()) return earlier_.status();
  const auto text = [&record] { return DumpJson(ToJson(record), {.indent = 2}) + "\n"; };
  absl::Status status = WriteSecret(folder_.record_file(), text());
  if (!absl::IsPermissionDenied(status)) return status;
  // These may have passwords.
  record.command.clear();
  record.settings = nullptr;
  record.earlier_starts.clear();
  absl::Status rest = WritePrivately(folder_.record_file(), text());
  if (!rest.ok()) return rest;
  return absl::PermissionDeniedError(
      fmt::format("{}, so it lacks the command and the settings", std::string(status.message())));
}

absl::Status RunRecorder::FirstFailure(const absl::Status& status) {
  return status.ok() || std::exchange(has_failed_, true) ? absl::OkStatus() : status;
}

std::string CommitOfWorkingFolder() {
  Ended head = Git({"rev-parse", "--verify", "HEAD"});
  if (!head.status.ok()) return "";
  absl::StripAsciiWhitespace(&head.output);
  const Ended changes = Git({"status", "--porcelain", "--untracked-files=no"});
  return head.output + (changes.status.ok() && changes.output.empty() ? "" : "-dirty");
}

}  // namespace grapevine::files
