#include "cli/run/resume.h"

#include <cstdlib>
#include <filesystem>
#include <optional>

#include "api/object_fields.h"
#include "cli/files/stored_run.h"
#include "cli/output/messages.h"
#include "fmt/format.h"

namespace grapevine::cli {
namespace {

namespace fs = std::filesystem;

// Calls `visit` with the name and the value of each repeated option.
void VisitRepeated(auto& options, const auto& visit) {
  visit("workers", options.job.workers);
  visit("gpus_per_worker", options.gpus_per_worker);
  visit("listen", options.listen);
  visit("ports", options.ports);
  visit("metrics", options.metrics);
  visit("output", options.output);
  visit("report", options.report);
  visit("from", options.from);
}

template <typename T>
void Record(const std::optional<T>& value, const char* name, nlohmann::json& recorded) {
  if (value) recorded[name] = *value;
}
void Record(const std::string& value, const char* name, nlohmann::json& recorded) {
  if (!value.empty()) recorded[name] = value;
}

void Repeat(const nlohmann::json& recorded, std::optional<int>& value) {
  if (!value && recorded.is_number_integer()) value = recorded.get<int>();
}
void Repeat(const nlohmann::json& recorded, std::optional<std::string>& value) {
  if (!value && recorded.is_string()) value = recorded.get<std::string>();
}
void Repeat(const nlohmann::json& recorded, std::string& value) {
  if (value.empty() && recorded.is_string()) value = recorded.get<std::string>();
}

// Whether a job with these settings that is started in `working` has its folder in `checkpoints`.
bool LeadsTo(const fs::path& working, const nlohmann::json& settings, const fs::path& checkpoints) {
  const nlohmann::json& path =
      api::Child(api::Child(api::Child(settings, "spec"), "checkpoint"), "path");
  std::error_code ignored;
  return fs::equivalent(
      working / (path.is_string() ? path.get<std::string>() : files::kDefaultCheckpointPath),
      checkpoints, ignored);
}

// A project that was moved or copied with its checkpoints goes on in its new place.
absl::Status EnterWorkingFolder(const files::StoredRun& run, const fs::path& checkpoints,
                                RunOptions& options) {
  const files::RunRecord& record = run.record;
  if (!LeadsTo(record.folder, record.settings, checkpoints)) {
    if (LeadsTo(".", record.settings, checkpoints)) return absl::OkStatus();
    return absl::InvalidArgumentError(fmt::format(
        "{} has been moved or copied since it was started in {}; resume it in its new working "
        "folder, or use grapevine run --resume with --set checkpoint.path",
        run.Title(), record.folder));
  }
  std::error_code error;
  if (fs::equivalent(".", record.folder, error)) return absl::OkStatus();
  fs::current_path(record.folder, error);
  if (error) {
    return absl::InvalidArgumentError(fmt::format(
        "cannot enter {}: {}; to continue in another folder, use grapevine run --resume",
        record.folder, error.message()));
  }
  setenv("PWD", record.folder.c_str(), 1);
  options.messages.push_back(output::Info("the run continues in its folder " + record.folder));
  return absl::OkStatus();
}

absl::Status CheckResumable(const files::StoredRun& run, const RunOptions& options) {
  const std::string title = run.Title();
  const auto refuse = [](const std::string& why) { return absl::InvalidArgumentError(why); };
  if (run.running) return refuse(run.StillRunning());
  if (!run.problem.ok() && !absl::IsDataLoss(run.problem)) return run.problem;
  if (run.checkpoints.empty() &&
      run.record.state == files::ToString(files::JobResult::kSucceeded)) {
    return refuse(fmt::format("{} has succeeded, and has no checkpoint to resume from", title));
  }
  if (!run.MeansNewest()) {
    return refuse(
        fmt::format("a run resumes from its newest checkpoint; to start a new one from an older "
                    "one, use grapevine run --from {}",
                    files::ShellWords({run.named_file})));
  }
  if (run.record.settings.is_object() || !options.job.command.empty()) return absl::OkStatus();
  return refuse(fmt::format(
      "{}; add the run's options and its command after --, or repeat its grapevine run with "
      "--resume {}",
      run.problem.ok() ? title + " has no record of its command"
                       : std::string(run.problem.message()),
      run.folder.uid()));
}

}  // namespace

nlohmann::json RepeatedOptions(const RunOptions& options, int workers) {
  nlohmann::json recorded = nlohmann::json::object();
  VisitRepeated(options,
                [&](const char* name, const auto& value) { Record(value, name, recorded); });
  if (options.job.workers > 0) recorded["workers"] = workers;  // --set may have changed it
  return recorded;
}

absl::Status PrepareResume(const std::string& run, RunOptions& options) {
  if (run.empty() && options.task.restarts > 0) {
    return absl::InvalidArgumentError(
        "Slurm has requeued this job, so the latest run may be another one now; name the run");
  }
  const absl::StatusOr<files::StoredRun> found = files::FindRun(run, files::kDefaultCheckpointPath);
  if (!found.ok()) return found.status();
  const files::RunRecord& record = found->record;
  std::error_code ignored;  // only without a working folder, and then no run was found
  const fs::path checkpoints = fs::absolute(found->folder.parent(), ignored);
  for (std::string* path : {&options.report, &options.profile, &options.job.dataset_path}) {
    if (!path->empty()) *path = fs::absolute(*path, ignored);
  }
  VisitRepeated(options, [&](const char* name, auto& value) {
    Repeat(api::Child(record.options, name), value);
  });
  // Under srun the other tasks only join the first one, which may be running already.
  if (!options.listen || options.task.rank == 0) {
    if (absl::Status status = CheckResumable(*found, options); !status.ok()) return status;
  }
  options.resume = found->folder.uid();
  options.restarts = found->checkpoints.empty();
  if (options.restarts && !options.listen) options.messages.push_back(output::kNoCheckpoint());
  if (!record.settings.is_object()) {
    if (!LeadsTo(".", nullptr, checkpoints)) options.job.checkpoint_path = checkpoints;
    options.messages.push_back(output::Warning(
        found->Title() + " has no record of its settings, so only those given now apply"));
    return absl::OkStatus();
  }
  options.job.recorded = record.settings;
  options.job.file = record.job_file;
  options.unchanged = options.job.command.empty() && options.job.set.empty();
  if (options.job.command.empty()) options.job.command = record.command;
  return EnterWorkingFolder(*found, checkpoints, options);
}

}  // namespace grapevine::cli
