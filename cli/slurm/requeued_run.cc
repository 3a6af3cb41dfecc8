#include "cli/slurm/requeued_run.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <functional>
#include <set>
#include <string_view>
#include <utility>

#include "absl/strings/str_join.h"
#include "api/object_fields.h"
#include "base/secret.h"
#include "base/volume_read.h"
#include "fmt/format.h"

namespace grapevine::slurm {
namespace {

using nlohmann::json;

struct RunRecord {
  SlurmRun run;
  std::string uid;
  int64_t written = 0;  // nanoseconds since 1970
};

bool IsSetForStep(std::string_view name) {
  constexpr std::string_view kPrefixes[] = {"SLURM", "SRUN_", "PMI", "OMPI_", "PALS_"};
  constexpr std::string_view kNames[] = {
      "GPU_DEVICE_ORDINAL", "ZE_AFFINITY_MASK", "HOSTNAME", "TMPDIR", "OLDPWD", "SHLVL", "_"};
  return name.ends_with("_VISIBLE_DEVICES") || std::ranges::count(kNames, name) > 0 ||
         std::ranges::any_of(kPrefixes, [&](auto prefix) { return name.starts_with(prefix); });
}

std::string TextOf(const json& value) {
  return value.dump(-1, ' ', false, json::error_handler_t::replace);
}

std::string RecordFile(const std::string& folder, const std::string& job, int restarts) {
  return fmt::format("{}/slurm-{}-{}.json", folder, job, restarts);
}

// Adds nothing if there is no such file, if it is another user's, or if it is incomplete.
absl::Status ReadRecord(const std::filesystem::path& folder, const std::string& job, int restarts,
                        std::vector<RunRecord>& records) {
  const std::string path = RecordFile(folder, job, restarts);
  if (access(path.c_str(), R_OK) != 0 && errno == EACCES) return absl::OkStatus();
  const auto text = RetryWhileUnavailable([&] { return ReadWholeFile(path); });
  if (!text.ok()) return absl::IsNotFound(text.status()) ? absl::OkStatus() : text.status();
  const json saved = json::parse(*text, nullptr, /*allow_exceptions=*/false);
  if (!api::Child(saved, "written").is_number_integer()) return absl::OkStatus();
  RunRecord record{.run = {.job = job,
                           .restarts = restarts,
                           .job_start = api::Text(saved, "jobStart"),
                           .command = api::Text(saved, "command")},
                   .uid = folder.filename(),
                   .written = saved["written"].get<int64_t>()};
  for (const auto& each : api::Child(saved, "variables").items()) {
    if (each.value().is_string())
      record.run.variables[each.key()] = each.value().get<std::string>();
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
      const absl::Status status = ReadRecord(folder, run.job, restarts, all);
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

std::string VariableOf(const SlurmRun& run, const std::string& name) {
  const auto found = run.variables.find(name);
  return found == run.variables.end() ? "" : found->second;
}

std::set<std::string> DifferingVariables(const SlurmRun& first, const SlurmRun& second) {
  std::set<std::string> names;
  for (const SlurmRun* each : {&first, &second}) {
    for (const auto& [name, value] : each->variables) {
      if (VariableOf(first, name) != VariableOf(second, name)) names.insert(name);
    }
  }
  return names;
}

// The variables in which runs with this command differed within one restart. Others, such as a
// node's address, may change with each restart.
std::set<std::string> DistinguishingVariables(const std::vector<RunRecord>& records,
                                              const std::string& command) {
  std::set<std::string> names;
  const SlurmRun* previous = nullptr;
  for (const RunRecord& record : records) {
    if (record.run.command != command) continue;
    if (previous != nullptr && previous->restarts == record.run.restarts) {
      names.merge(DifferingVariables(*previous, record.run));
    }
    previous = &record.run;
  }
  return names;
}

}  // namespace

SlurmRun DescribeSlurmRun(const files::JobFileOptions& options, int task,
                          const std::vector<std::string>& environment) {
  const json command = {options.file, options.command, options.dataset_path, options.set, task};
  SlurmRun run{.command = HashText(TextOf(command), 16)};
  for (const std::string& each : environment) {
    const std::string name = each.substr(0, each.find('='));
    if (!IsSetForStep(name)) run.variables[name] = HashText(each, 8);
  }
  return run;
}

absl::Status RecordSlurmRun(const SlurmRun& run, const files::RunFolder& folder) {
  const std::chrono::nanoseconds now = std::chrono::system_clock::now().time_since_epoch();
  const std::string text = TextOf({{"written", now.count()},
                                   {"jobStart", run.job_start},
                                   {"command", run.command},
                                   {"variables", run.variables}});
  const std::string path = RecordFile(folder.path(), run.job, run.restarts);
  const int fd = open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd >= 0) errno = ENOSPC;  // a short write sets none
  bool written =
      fd >= 0 && write(fd, text.data(), text.size()) == std::ssize(text) && fsync(fd) == 0;
  if (fd >= 0) written = close(fd) == 0 && written;
  if (written) return absl::OkStatus();
  const int error = errno;
  const std::string why = fmt::format("cannot write {}: {}", path, std::strerror(error));
  return error == EEXIST ? absl::AlreadyExistsError(why) : absl::UnavailableError(why);
}

absl::StatusOr<EarlierRun> ClaimEarlierRun(const SlurmRun& run, const std::string& checkpoints) {
  if (run.restarts == 0) return EarlierRun();
  const auto records = RecordsOfJob(run, checkpoints);
  if (!records.ok()) return records.status();
  const std::set<std::string> names = DistinguishingVariables(*records, run.command);
  std::set<std::string> seen;
  for (const RunRecord& record : *records) {
    if (record.run.restarts == run.restarts) seen.insert(record.uid);
  }
  EarlierRun none;
  for (const RunRecord& record : *records) {
    if (!seen.insert(record.uid).second) continue;
    const auto matches = [&](const std::string& name) {
      return VariableOf(record.run, name) == VariableOf(run, name);
    };
    if (record.run.command != run.command || !std::ranges::all_of(names, matches)) {
      none.others.push_back(record.uid);
      continue;
    }
    const absl::Status status =
        RecordSlurmRun(run, files::RunFolder(std::filesystem::path(checkpoints) / record.uid));
    if (status.ok()) {
      return EarlierRun{.uid = record.uid, .changed = DifferingVariables(record.run, run)};
    }
    if (!absl::IsAlreadyExists(status)) return status;  // otherwise a parallel step was faster
  }
  return none;
}

output::Message RequeueMessage(const EarlierRun& earlier) {
  if (!earlier.uid.empty()) {
    const std::string resuming = "Slurm has requeued this job; resuming " + earlier.uid;
    if (earlier.changed.empty()) return output::Info(resuming);
    return output::Warning(fmt::format("{}, which was started with other values of {}", resuming,
                                       absl::StrJoin(earlier.changed, ", ")));
  }
  const std::string text =
      "Slurm has requeued this job; no earlier run matches this command, so training starts from "
      "the beginning";
  if (earlier.others.empty()) return output::Info(text);
  return output::Warning(fmt::format("{}; runs with other arguments or variables: {}", text,
                                     absl::StrJoin(earlier.others, ", ")));
}

}  // namespace grapevine::slurm
