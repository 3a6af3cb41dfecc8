#include "cli/slurm/requeued_run.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <functional>
#include <iterator>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/str_join.h"
#include "api/object_fields.h"
#include "base/json_dump.h"
#include "base/secret.h"
#include "base/volume_read.h"
#include "cli/files/private_write.h"
#include "fmt/format.h"

namespace grapevine::slurm {
namespace {

using nlohmann::json;

constexpr char kAskForNames[] = "give each run its own --requeue-name";
constexpr size_t kKeyLength = 32;

struct RunRecord {
  SlurmRun run;
  std::string uid;
  int64_t written = 0;  // nanoseconds since 1970
  // Of the hashes of variables among the settings; empty for 0.4.0. nullopt: there are none.
  std::optional<std::string> key;
};

using Hashes = std::map<std::string, std::string>;

bool IsSetForStep(std::string_view name) {
  constexpr std::string_view kPrefixes[] = {"SLURM", "SRUN_", "PMI", "OMPI_", "PALS_"};
  constexpr std::string_view kNames[] = {
      "GPU_DEVICE_ORDINAL", "ZE_AFFINITY_MASK", "HOSTNAME", "TMPDIR", "OLDPWD", "SHLVL", "_"};
  return name.ends_with("_VISIBLE_DEVICES") || std::ranges::count(kNames, name) > 0 ||
         std::ranges::any_of(kPrefixes, [&](auto prefix) { return name.starts_with(prefix); });
}

std::string NameOfVariable(const std::string& assignment) {
  return assignment.substr(0, assignment.find('='));
}

Hashes HashesOfVariables(const SlurmRun& run, const std::string& key) {
  Hashes hashes;
  for (const std::string& each : run.environment)
    hashes[NameOfVariable(each)] = HashText(key + each, 8);
  return hashes;
}

// The field of a record that has the hashes with this key. A key may be deleted and made again.
std::string FieldOfKey(const std::string& key) { return "environment-" + HashText(key, 8); }

std::string HashOfSetting(const std::string& name, const std::string& value) {
  return HashText(name + "=" + value, 8);
}

// AlreadyExists if there is such a file, and Unavailable for other errors. It needs no hard link,
// which mounted buckets lack, so others may see the file before it is complete. A secret is not
// written where other users could read it.
absl::Status CreatePrivateFile(const std::string& path, const std::string& text, bool is_secret) {
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  const bool would_leak = fd >= 0 && is_secret && files::OthersCanRead(path);
  if (fd >= 0) errno = ENOSPC;  // a short write sets none
  bool written = fd >= 0 && !would_leak &&
                 write(fd, text.data(), text.size()) == std::ssize(text) && fsync(fd) == 0;
  if (fd >= 0) written = close(fd) == 0 && written;
  if (written) return absl::OkStatus();
  const int error = errno;
  if (fd >= 0) unlink(path.c_str());
  const std::string why = fmt::format("cannot write {}: {}", path, std::strerror(error));
  return error == EEXIST ? absl::AlreadyExistsError(why) : absl::UnavailableError(why);
}

// Returns the file's key, which is `proposal` unless another step was faster. Empty after an error.
std::string ReadOrCreateKey(const std::string& path, const std::string& proposal) {
  const absl::Status created = CreatePrivateFile(path, proposal, /*is_secret=*/true);
  if (!absl::IsAlreadyExists(created)) return created.ok() ? proposal : "";
  const auto read = [&]() -> absl::StatusOr<std::string> {
    std::string key = ReadWholeFile(path).value_or("");
    if (key.size() != kKeyLength) return absl::UnavailableError("the key is being written");
    return key;
  };
  return RetryWhileUnavailable(read).value_or("");
}

// Whether the nodes that see `checkpoints` are known to see `folder` too.
bool IsSharedToo(const std::string& folder, const std::string& checkpoints) {
  // NFS, Lustre, GPFS, BeeGFS and CephFS
  constexpr uint32_t kNetworkTypes[] = {0x6969, 0x0bd00bd0, 0x47504653, 0x19830326, 0x00c36400};
  struct statfs file_system{};
  if (statfs(folder.c_str(), &file_system) == 0 &&
      std::ranges::count(kNetworkTypes, static_cast<uint32_t>(file_system.f_type)) > 0) {
    return true;
  }
  struct stat first{};
  struct stat second{};
  return stat(folder.c_str(), &first) == 0 && stat(checkpoints.c_str(), &second) == 0 &&
         first.st_dev == second.st_dev;
}

std::string RecordFile(const std::string& folder, const std::string& job, int restarts) {
  return fmt::format("{}/slurm-{}-{}.json", folder, job, restarts);
}

// Adds nothing if there is no such file, if it is another user's, or if it is incomplete.
absl::Status ReadRecord(const std::filesystem::path& folder, const SlurmRun& run, int restarts,
                        std::vector<RunRecord>& records) {
  const std::string path = RecordFile(folder, run.job, restarts);
  if (access(path.c_str(), R_OK) != 0 && errno == EACCES) return absl::OkStatus();
  const auto text = RetryWhileUnavailable([&] { return ReadWholeFile(path); });
  if (!text.ok()) return absl::IsNotFound(text.status()) ? absl::OkStatus() : text.status();
  const json saved = json::parse(*text, nullptr, /*allow_exceptions=*/false);
  if (!api::Child(saved, "written").is_number_integer()) return absl::OkStatus();
  RunRecord record{.run = {.job = run.job,
                           .restarts = restarts,
                           .job_start = api::Text(saved, "jobStart"),
                           .command = api::Text(saved, "command"),
                           .name = api::Text(saved, "name")},
                   .uid = folder.filename(),
                   .written = saved["written"].get<int64_t>()};
  if (!saved.contains("name")) record.key = "";
  if (saved.contains(FieldOfKey(run.key))) record.key = run.key;
  for (const std::string& field : {std::string("variables"), FieldOfKey(run.key)}) {
    for (const auto& each : api::Child(saved, field.c_str()).items()) {
      if (each.value().is_string())
        record.run.settings[each.key()] = each.value().get<std::string>();
    }
  }
  records.push_back(std::move(record));
  return absl::OkStatus();
}

// Oldest first. Slurm may have given the same id to an earlier job: going back in time, that job's
// records begin where the number of restarts rises, or where it stays and the start time changes.
absl::StatusOr<std::vector<RunRecord>> RecordsOfJob(const SlurmRun& run,
                                                    const std::string& checkpoints) {
  const auto folders = RetryWhileUnavailable([&] { return ListFolder(checkpoints); });
  if (absl::IsNotFound(folders.status())) return std::vector<RunRecord>();
  if (!folders.ok()) return folders.status();
  std::vector<RunRecord> all;
  for (const std::filesystem::path& folder : *folders) {
    for (int restarts = 0; restarts <= run.restarts; ++restarts) {
      absl::Status status = ReadRecord(folder, run, restarts, all);
      if (!status.ok()) return status;
    }
  }
  std::ranges::sort(all, std::greater(), &RunRecord::written);
  std::vector<RunRecord> own;
  int restarts = run.restarts;
  std::string start = run.job_start;
  for (RunRecord& record : all) {
    const SlurmRun& earlier = record.run;
    const bool same_start =
        start.empty() || earlier.job_start.empty() || earlier.job_start == start;
    if (earlier.restarts > restarts || (earlier.restarts == restarts && !same_start)) break;
    if (earlier.restarts < restarts || start.empty()) start = earlier.job_start;
    restarts = earlier.restarts;
    own.push_back(std::move(record));
  }
  std::ranges::reverse(own);
  return own;
}

bool HaveSameCommandAndName(const SlurmRun& first, const SlurmRun& second) {
  return first.command == second.command && first.name == second.name;
}

std::set<std::string> DifferingNames(const Hashes& first, const Hashes& second) {
  Hashes differing;
  std::ranges::set_symmetric_difference(first, second, std::inserter(differing, differing.end()));
  std::set<std::string> names;
  for (const auto& [name, hash] : differing) names.insert(name);
  return names;
}

std::set<std::string> ChangedSettings(const RunRecord& record, const SlurmRun& run) {
  Hashes settings = run.settings;
  if (record.key) settings.merge(HashesOfVariables(run, *record.key));
  return DifferingNames(record.run.settings, settings);
}

// The settings in which runs with this command and name differed within one restart.
std::set<std::string> DistinguishingSettings(const std::vector<RunRecord>& records,
                                             const SlurmRun& run) {
  std::set<std::string> names;
  const SlurmRun* previous = nullptr;
  for (const RunRecord& record : records) {
    if (!HaveSameCommandAndName(record.run, run)) continue;
    if (previous != nullptr && previous->restarts == record.run.restarts) {
      names.merge(DifferingNames(previous->settings, record.run.settings));
    }
    previous = &record.run;
  }
  return names;
}

// The first records of the runs that have not been started since the last restart.
struct OpenRuns {
  std::vector<RunRecord> matching;
  std::vector<RunRecord> others;
};

OpenRuns FindOpenRuns(const std::vector<RunRecord>& records, const SlurmRun& run) {
  const std::set<std::string> names = DistinguishingSettings(records, run);
  std::set<std::string> seen;
  for (const RunRecord& record : records) {
    if (record.run.restarts == run.restarts) seen.insert(record.uid);
  }
  const bool needs_variables = std::ranges::any_of(
      names, [&](const std::string& name) { return !run.settings.contains(name); });
  OpenRuns runs;
  for (const RunRecord& record : records) {
    if (!seen.insert(record.uid).second) continue;
    const auto distinguishes = [&](const std::string& name) { return names.contains(name); };
    const bool matches = HaveSameCommandAndName(record.run, run) &&
                         (record.key || !needs_variables) &&
                         std::ranges::none_of(ChangedSettings(record, run), distinguishes);
    (matches ? runs.matching : runs.others).push_back(record);
  }
  return runs;
}

std::string UidsOf(const std::vector<RunRecord>& records) {
  return absl::StrJoin(records, ", ",
                       [](std::string* text, const RunRecord& record) { *text += record.uid; });
}

// The batch script of a requeued job cannot be changed, so its user must learn of this early.
std::optional<output::Message> EqualRunMessage(const std::vector<RunRecord>& records,
                                               const SlurmRun& run) {
  for (const RunRecord& record : records) {
    if (!HaveSameCommandAndName(record.run, run) || !ChangedSettings(record, run).empty()) continue;
    return output::Info(fmt::format(
        "this Slurm job has run the same command as {}; to tell them apart after a requeue, {}",
        record.uid, kAskForNames));
  }
  return std::nullopt;
}

output::Message ResumingMessage(const RunRecord& record, const SlurmRun& run, bool by_order) {
  const std::set<std::string> changed = ChangedSettings(record, run);
  std::string text = "Slurm has requeued this job; resuming " + record.uid;
  if (changed.empty() && !by_order) return output::Info(text);
  if (!changed.empty())
    text += ", which was started with other values of " + absl::StrJoin(changed, ", ");
  if (by_order)
    text += fmt::format("; equal runs resume in their order, so if the batch script skips some, {}",
                        kAskForNames);
  return output::Warning(text);
}

output::Message NoMatchMessage(const std::vector<RunRecord>& others) {
  const std::string text =
      "Slurm has requeued this job; no earlier run matches this command, so training starts from "
      "the beginning";
  if (others.empty()) return output::Info(text);
  return output::Warning(
      fmt::format("{}; runs with other arguments or variables: {}", text, UidsOf(others)));
}

output::Message SeveralMatchMessage(const std::vector<RunRecord>& matching) {
  return output::Warning(
      fmt::format("Slurm has requeued this job; several earlier runs match this command, so "
                  "training starts from the beginning; {}, or pass --resume with one of {}",
                  kAskForNames, UidsOf(matching)));
}

}  // namespace

SlurmRun DescribeSlurmRun(const Task& task, const files::JobFileOptions& options,
                          const std::string& name,
                          const std::map<std::string, std::string>& settings) {
  // The tasks of a step may each train their own job.
  const json command = {options.file, options.command, options.dataset_path, options.set,
                        task.rank};
  SlurmRun run{.job = fmt::format("{}-{}", task.cluster, task.job),
               .restarts = task.restarts,
               .command = HashText(DumpJson(command), 16),
               .name = name.empty() ? "" : HashText(name, 16)};
  for (const auto& [key, value] : settings) run.settings[key] = HashOfSetting(key, value);
  for (char** each = environ; *each != nullptr; ++each) {
    if (!IsSetForStep(NameOfVariable(*each))) run.environment.emplace_back(*each);
  }
  return run;
}

std::string RequeueKey(const std::string& home, const std::string& checkpoints) {
  std::error_code ignored;  // creating the run's folder reports it
  std::filesystem::create_directories(checkpoints, ignored);
  const std::string proposal = RandomText(kKeyLength);
  std::string own = home.empty() ? "" : ReadOrCreateKey(home + "/requeue.key", proposal);
  const std::string file = fmt::format("{}/.requeue-{}.key", checkpoints, getuid());
  if (!own.empty() && IsSharedToo(home, checkpoints) && access(file.c_str(), F_OK) != 0) return own;
  // A copy of the own key: a home folder is local on the node that serves it to the others.
  const std::string shared = ReadOrCreateKey(file, own.empty() ? proposal : own);
  return shared.empty() ? own : shared;
}

absl::Status RecordSlurmRun(const SlurmRun& run, const files::RunFolder& folder) {
  const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
  json record = {{"written", now.count()},
                 {"jobStart", run.job_start},
                 {"command", run.command},
                 {"name", run.name},
                 {"variables", run.settings}};
  if (!run.key.empty()) record[FieldOfKey(run.key)] = HashesOfVariables(run, run.key);
  return CreatePrivateFile(RecordFile(folder.path(), run.job, run.restarts), DumpJson(record),
                           /*is_secret=*/false);
}

absl::StatusOr<EarlierRun> ClaimEarlierRun(const SlurmRun& run, const std::string& checkpoints) {
  const auto records = RecordsOfJob(run, checkpoints);
  if (run.restarts == 0) {
    return EarlierRun{.message = records.ok() ? EqualRunMessage(*records, run) : std::nullopt};
  }
  if (!records.ok()) return records.status();
  const auto [matching, others] = FindOpenRuns(*records, run);
  const auto has_variables = [](const RunRecord& record) { return record.key.has_value(); };
  if (matching.size() > 1 && !std::ranges::all_of(matching, has_variables)) {
    return EarlierRun{.message = SeveralMatchMessage(matching)};
  }
  for (const RunRecord& record : matching) {
    absl::Status status =
        RecordSlurmRun(run, files::RunFolder(std::filesystem::path(checkpoints) / record.uid));
    if (status.ok())
      return EarlierRun{.uid = record.uid,
                        .message = ResumingMessage(record, run, matching.size() > 1)};
    if (!absl::IsAlreadyExists(status)) return status;  // otherwise a parallel step was faster
  }
  return EarlierRun{.message = NoMatchMessage(others)};
}

}  // namespace grapevine::slurm
