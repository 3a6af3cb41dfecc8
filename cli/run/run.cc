#include "cli/run/run.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "api/labels.h"
#include "api/object_fields.h"
#include "api/training_job.h"
#include "api/validation.h"
#include "base/clock.h"
#include "base/host_name.h"
#include "base/json_dump.h"
#include "base/printable.h"
#include "base/program_exit.h"
#include "base/standard_error.h"
#include "cli/console/display.h"
#include "cli/console/run_session.h"
#include "cli/console/stop_notice.h"
#include "cli/console/summary.h"
#include "cli/faults/fault_plan.h"
#include "cli/files/report.h"
#include "cli/files/run_folder.h"
#include "cli/files/run_lock.h"
#include "cli/files/run_recorder.h"
#include "cli/files/run_request.h"
#include "cli/files/stored_run.h"
#include "cli/local/gpus.h"
#include "cli/local/stop_signals.h"
#include "cli/nodes/credentials_folder.h"
#include "cli/nodes/join.h"
#include "cli/nodes/worker_files.h"
#include "cli/output/log_file.h"
#include "cli/output/messages.h"
#include "cli/output/output_queue.h"
#include "cli/run/local_operator.h"
#include "cli/run/resume.h"
#include "cli/slurm/requeued_run.h"
#include "cli/slurm/scontrol.h"
#include "fmt/format.h"
#include "operator/training_job/policy/failure_policy.h"

namespace grapevine::cli {
namespace {

constexpr Duration kTickPeriod = 100ms;  // between checks of keys, events and the job
constexpr Duration kRequestPeriod = 500ms;

absl::Status CheckFaults(const std::vector<faults::Fault>& plan, const api::Workers& workers) {
  for (const faults::Fault& event : plan) {
    if (event.action.kind != faults::Action::Kind::kScale) continue;
    if (event.action.workers < workers.min_replicas ||
        event.action.workers > workers.max_replicas) {
      return absl::InvalidArgumentError(
          fmt::format("--events: scale must be from {} to {} (minReplicas and maxReplicas), got {}",
                      workers.min_replicas, workers.max_replicas, event.text));
    }
  }
  return absl::OkStatus();
}

// What is checked before anything starts. The errors InvalidArgument and NotFound mean bad input.
struct Plan {
  files::JobFile file;
  std::vector<faults::Fault> fault_plan;
  files::RunFolder folder;
  bool is_new = false;  // the folder
  absl::StatusOr<std::string> first_weights =
      std::string();  // the checkpoint of --from; empty: none
  std::unique_ptr<files::RunLock> lock;
  std::vector<output::Message> messages;  // shown when the job starts
  nodes::PodSetup pods;
  bool own_workers = true;  // false: --workers 0
};

// --gpus-per-worker becomes part of the job, so that it also applies to nodes that join.
absl::StatusOr<files::JobFile> LoadWithGpuLimit(const files::JobFileOptions& job,
                                                const std::string& worker,
                                                std::optional<int> limit) {
  auto file = files::LoadJobFile(job, worker);
  if (!file.ok() || !limit) return file;
  nlohmann::json& pod_template = file->job.spec.workers.pod_template;
  local::SetGpuLimit(*limit, pod_template);
  file->object["spec"]["workers"]["template"] = pod_template;
  return file;
}

// A job has at least one replica, so one with --workers 0 is loaded with one. Under
// Slurm, the head chooses its number of workers like the nodes that join. Sets `scripted` and
// `gpus` of `pods`.
absl::StatusOr<files::JobFile> LoadJob(const RunOptions& options, nodes::PodSetup& pods) {
  files::JobFileOptions job = options.job;
  if (job.workers == 0) job.workers = 1;
  auto file = LoadWithGpuLimit(job, pods.worker, options.gpus_per_worker);
  if (!file.ok()) return file;
  pods.scripted = file->job.spec.scripted;
  pods.gpus = nodes::OwnGpus(options.task, pods.scripted);
  if (job.workers || !options.listen || !options.task.in_job()) return file;
  const int for_gpus = nodes::WorkersForGpus(pods, file->job.spec.workers.pod_template);
  if (for_gpus == 0 && options.task.tasks == 1) return file;
  job.workers = std::max(1, for_gpus);
  return LoadWithGpuLimit(job, pods.worker, options.gpus_per_worker);
}

// nullopt if this run is not to be resumed when Slurm requeues its job.
std::optional<slurm::SlurmRun> OwnSlurmRun(const RunOptions& options, const files::JobFile& file) {
  const std::string& checkpoints = file.job.spec.checkpoint.path;
  if (options.task.node.empty() || !options.resume.empty() || checkpoints.empty())
    return std::nullopt;
  // The spec has the content of the job file and the number of workers.
  const std::string spec = DumpJson(api::Child(file.object, "spec"));
  slurm::SlurmRun run = slurm::DescribeSlurmRun(
      options.task, options.job, options.requeue_name.empty() ? options.name : options.requeue_name,
      {{"spec", spec}, {"--events", options.events}, {"--report", options.report}});
  run.job_start = slurm::StartTimeOf(options.task);
  if (run.name.empty()) {
    const std::string home = nodes::CredentialsFolder::OfThisUser().Create().value_or("");
    run.key = slurm::RequeueKey(home, checkpoints);
  }
  return run;
}

// As files::ChooseUid, but `resume` may also name the run as for the other commands.
absl::StatusOr<std::string> UidFor(const std::string& resume, const std::string& checkpoints) {
  absl::StatusOr<std::string> uid = files::ChooseUid(resume, checkpoints);
  if (!absl::IsInvalidArgument(uid.status())) return uid;
  const absl::StatusOr<files::StoredRun> run = files::FindRun(resume, checkpoints);
  if (!run.ok()) {
    return absl::InvalidArgumentError(Printable(fmt::format(
        "{}: {}", std::string(uid.status().message()), std::string(run.status().message()))));
  }
  std::error_code ignored;
  const bool is_ours = std::filesystem::equivalent(run->folder.parent(), checkpoints, ignored);
  return is_ours && run->MeansNewest() ? files::ChooseUid(run->folder.uid(), checkpoints) : uid;
}

// Chooses the job's UID, and creates and locks its folder.
absl::Status OpenFolder(const RunOptions& options, Plan& plan) {
  const std::string& checkpoints = plan.file.job.spec.checkpoint.path;
  const auto run = OwnSlurmRun(options, plan.file);
  const auto earlier = run ? slurm::ClaimEarlierRun(*run, checkpoints) : slurm::EarlierRun();
  if (!earlier.ok()) return earlier.status();
  if (earlier->message) plan.messages.push_back(*earlier->message);
  const bool requeued = !earlier->uid.empty();
  const auto uid = requeued           ? earlier->uid
                   : options.restarts ? options.resume
                                      : UidFor(options.resume, checkpoints);
  if (!uid.ok()) return uid.status();
  plan.file.object["metadata"]["uid"] = *uid;
  plan.file.job.metadata.uid = *uid;
  auto folder = files::RunFolder::Create(checkpoints, *uid);
  if (!folder.ok()) return folder.status();
  plan.folder = *std::move(folder);
  auto lock = files::RunLock::Acquire(plan.folder);
  if (!lock.ok()) {
    return absl::InvalidArgumentError("--resume: " + std::string(lock.status().message()));
  }
  plan.is_new = !requeued && options.resume.empty();
  plan.lock = *std::move(lock);
  if (!plan.lock->status().ok() && !plan.is_new) {
    plan.messages.push_back(
        output::Warning(fmt::format("{}; make sure that the job is not running twice",
                                    std::string(plan.lock->status().message()))));
  }
  if (!run || requeued) return absl::OkStatus();
  if (const absl::Status status = slurm::RecordSlurmRun(*run, plan.folder); !status.ok()) {
    plan.messages.push_back(output::Warning(
        fmt::format("{}; if Slurm requeues this job, training starts from the beginning",
                    std::string(status.message()))));
  }
  return absl::OkStatus();
}

// The absolute path of the checkpoint that --from names.
absl::StatusOr<std::string> FirstWeights(const std::string& from, const std::string& checkpoints) {
  auto run =
      files::FindRun(from, checkpoints.empty() ? files::kDefaultCheckpointPath : checkpoints);
  const absl::StatusOr<std::string> file = run.ok() ? run->Checkpoint() : run.status();
  if (!file.ok()) {
    return absl::InvalidArgumentError(Printable("--from: " + std::string(file.status().message())));
  }
  std::error_code ignored;  // only without a working folder, and then no run was found
  return std::filesystem::absolute(*file, ignored).string();
}

// The workers on all nodes; nullopt if the command line and Slurm do not say how many will join.
// The other tasks of `srun` are taken to have as many GPUs as this one.
std::optional<int> WorkersOfJob(const RunOptions& options, const Plan& plan) {
  const api::TrainingJobSpec& spec = plan.file.job.spec;
  const int own = plan.own_workers ? api::AllReplicas(spec) : 0;
  if (!options.listen) return std::clamp<int>(own, 1, api::kMaxReplicas);
  const int for_gpus = nodes::WorkersForGpus(plan.pods, spec.workers.pod_template);
  const int of_task = options.job.workers > 0 ? *options.job.workers : std::max(1, for_gpus);
  const int all = own + (options.task.tasks - 1) * of_task;
  if (!options.task.in_step || all == 0) return std::nullopt;
  return std::min<int>(all, api::kMaxReplicas);
}

absl::Status FixScriptSettings(const RunOptions& options, Plan& plan) {
  api::TrainingJobSpec& spec = plan.file.job.spec;
  if (!spec.scripted) return absl::OkStatus();
  const auto size =
      plan.folder.RecordWorldSize(spec.script.world_size, WorkersOfJob(options, plan));
  if (!size.ok()) return size.status();
  spec.script.world_size = *size;
  plan.file.object["spec"]["script"]["worldSize"] = *size;
  if (options.unchanged) {  // see python/grapevine/_job/given.py
    plan.file.object["spec"]["workers"]["template"]["spec"]["containers"][0]["env"].push_back(
        {{"name", "GRAPEVINE_SAME_COMMAND"}, {"value", "1"}});
  }
  return absl::OkStatus();
}

absl::StatusOr<Plan> MakePlan(const RunOptions& options) {
  Plan plan{.messages = options.messages,
            .pods = {.task = options.task},
            .own_workers = options.job.workers != 0};
  if (!plan.own_workers && !options.listen) {
    return absl::InvalidArgumentError("--workers must be at least 1 without --listen, got 0");
  }
  if (!options.name.empty()) {
    if (absl::Status status = files::CheckRunName(options.name); !status.ok()) return status;
  }
  auto fault_plan = faults::ParseFaults(options.events);
  if (!fault_plan.ok()) return fault_plan.status();
  plan.fault_plan = *std::move(fault_plan);
  if (!options.report.empty()) {
    absl::Status status = files::CheckReportPath(options.report);
    if (!status.ok()) return status;
  }
  if (!options.profile.empty()) {
    auto folder = files::MakeProfileFolder(options.profile);
    if (!folder.ok()) return folder.status();
    plan.pods.profile_folder = *std::move(folder);
  }
  const auto worker = nodes::FindWorker();
  if (!worker.ok()) return worker.status();
  plan.pods.worker = *worker;
  auto file = LoadJob(options, plan.pods);
  if (!file.ok()) return file.status();
  plan.file = *std::move(file);
  const api::TrainingJobSpec& spec = plan.file.job.spec;
  if (absl::Status status = CheckFaults(plan.fault_plan, spec.workers); !status.ok()) return status;
  if (options.gpus_per_worker) {
    absl::Status status = nodes::CheckGpusPerWorker(*options.gpus_per_worker, plan.pods,
                                                    spec.workers.pod_template, plan.own_workers);
    if (!status.ok()) return status;
  }
  if (spec.scripted && plan.own_workers) {
    for (const api::WorkerGroup& group : api::GroupsOf(spec)) {
      if (absl::Status status = nodes::CheckProgramOf(group.pod_template); !status.ok())
        return status;
    }
  }
  plan.pods.workers = api::AllReplicas(spec);
  plan.pods.groups = spec.worker_groups;
  // Before the new folder exists, which would be suggested as a run.
  plan.first_weights =
      options.from.empty() ? std::string() : FirstWeights(options.from, spec.checkpoint.path);
  if (absl::Status status = OpenFolder(options, plan); !status.ok()) return status;
  for (const std::string& warning : plan.file.warnings) {
    plan.messages.push_back(output::Warning(warning));
  }
  const std::string algorithm = api::ToString(spec.algorithm);
  const std::string before = plan.folder.RecordAlgorithm(algorithm);
  if (!before.empty() && before != algorithm) {
    plan.messages.push_back(output::kAlgorithmChanged(before, algorithm));
  }
  return plan;
}

// Each start has the same checkpoint, since a script may copy its model before its loop. Returns
// the file that the workers read; empty: none.
absl::StatusOr<std::string> FixFirstWeights(const files::RunRecorder& recorder, Plan& plan) {
  const absl::StatusOr<std::string> kept = plan.folder.KeptSource();
  if (!kept.ok()) return kept.status();
  if (!kept->empty()) {
    plan.first_weights = *kept;
  } else if (recorder.earlier().ok()) {
    plan.first_weights = api::Text(recorder.earlier()->options, "from");
  }
  if (!plan.first_weights.ok() || plan.first_weights->empty()) return plan.first_weights;
  const std::string& from = *plan.first_weights;
  if (plan.folder.resumes()) return plan.folder.FirstWeightsFile(from);
  plan.messages.push_back(output::Info("training starts with the model of " + from));
  // The folder of a job without checkpoints is a temporary one, which other nodes do not see.
  if (plan.file.job.spec.checkpoint.path.empty()) return from;
  if (kept->empty()) {
    if (absl::Status status = plan.folder.KeepFirstWeights(from); !status.ok()) return status;
  }
  return plan.folder.FirstWeightsFile(from);
}

files::RunRecord FirstRecord(RunOptions options, const Plan& plan) {
  if (!plan.first_weights->empty()) options.from = *plan.first_weights;
  const api::Workers& workers = plan.file.job.spec.workers;
  std::error_code ignored;  // the run is then resumed in the current folder
  return {.name = options.name,
          .command = options.job.command,
          .job_file = options.job.file,
          .folder = std::filesystem::current_path(ignored),
          .commit = files::CommitOfWorkingFolder(),
          .settings = plan.file.given,
          .options = RepeatedOptions(options, workers.replicas),
          .host = HostName(),
          .workers = plan.own_workers ? workers.replicas : 0,
          .min_workers = workers.min_replicas,
          .max_workers = workers.max_replicas};
}

// A job that is gone or cannot be read counts as failed, so that nobody waits for it.
api::TrainingJobStatus StatusOf(const absl::StatusOr<api::TrainingJob>& job) {
  if (job.ok()) return job->status;
  api::TrainingJobStatus status;
  status.conditions.push_back({.type = api::kFailed,
                               .status = "True",
                               .reason = "JobGone",
                               .message = std::string(job.status().message())});
  return status;
}

// The job for the operator. It ends if its scripts fail at their start, unless it sets maxRestarts
// or the head has no workers, and so waits for other nodes.
nlohmann::json JobObject(const Plan& plan) {
  nlohmann::json object = plan.file.object;
  const nlohmann::json& policy = api::Child(api::Child(plan.file.object, "spec"), "failurePolicy");
  if (plan.pods.scripted && plan.own_workers && api::Child(policy, "maxRestarts").is_null()) {
    object["metadata"]["annotations"][api::kEndIfStartFailsAnnotation] = "true";
  }
  return object;
}

// Then the workers that still run are only replacements of failed ones.
bool HasFailedAtStart(const api::TrainingJobStatus& status) {
  const api::Condition* failed = api::FindCondition(status.conditions, api::kFailed);
  return failed != nullptr && failed->message.starts_with(training_job::kFailedStart);
}

// Slurm and service managers send SIGTERM to the workers too, which would all leave the job before
// one has written the final checkpoint. They stay while this file is not empty.
void SetStopping(const local::PrivateFile& stop_file, bool stopping) {
  std::error_code ignored;  // the workers then leave
  std::filesystem::resize_file(stop_file.path(), stopping ? 1 : 0, ignored);
}

// Does what `grapevine stop` and `grapevine scale` ask for, and updates the run's record.
class FolderDuties {
 public:
  FolderDuties(files::RunFolder folder, std::string token, files::RunRecorder& recorder)
      : folder_(std::move(folder)), token_(std::move(token)), recorder_(recorder) {}

  void Tick(console::RunSession& session, Time now) {
    if (now < next_look_) return;
    next_look_ = now + kRequestPeriod;
    if (files::TakeRequest(folder_, files::RequestKind::kStop, token_)) session.RequestStop(now);
    if (const auto workers = files::TakeRequest(folder_, files::RequestKind::kScale, token_)) {
      session.Scale(*workers, now);
    }
    if (now < next_update_ && session.replicas() == recorder_.record().workers) return;
    next_update_ = now + files::RunRecorder::kPeriod;
    Report(recorder_.Update(session.MakeOutcome(now), session.replicas()), session, now);
  }

  static void Report(const absl::Status& written, console::RunSession& session, Time now) {
    if (written.ok()) return;
    session.Add(now, output::Warning("the run's record: " + std::string(written.message())));
  }

 private:
  const files::RunFolder folder_;
  const std::string token_;
  files::RunRecorder& recorder_;
  Time next_look_{};
  Time next_update_{};
};

// Shows the job until it is over or a second Ctrl-C comes.
void Watch(LocalOperator& local, console::RunSession& session, console::Display& display,
           FolderDuties duties, bool listens, local::StopSignals& signals,
           const local::PrivateFile& stop_file) {
  using Request = local::StopSignals::Request;
  const RealClock clock;
  console::StopNotice notice;
  while (!session.over()) {
    const Request request = signals.Wait(kTickPeriod, local.kubelet());
    const Time now = clock.Now();
    if (request == Request::kEndAtOnce) return local.EndAtOnce();
    if (request == Request::kStop) {
      SetStopping(stop_file, signals.first() == SIGTERM);
      session.RequestStop(now);
    }
    for (const ButtonPress& press : local.TakeButtonPresses()) {
      session.OnKey(press.key, now, press.pod);
    }
    const api::TrainingJobStatus status = StatusOf(local.Job());
    const coordinator::JobStats stats = local.Stats();  // if the job is over, these have its result
    if (HasFailedAtStart(status)) local.EndAtOnce();
    session.Tick(now, stats, status);
    duties.Tick(session, now);
    const console::RunView view = session.View(now);
    if (view.state == "Stopping") {
      signals.NoteStop(now);
      if (const auto message = notice.Tick(stats, now)) session.Add(now, *message);
    }
    const output::Message progress = listens ? console::ProgressLine(view) : output::Message();
    for (const output::Message& message : local.Tick(progress, session.chief()))
      session.Add(now, message);
    display.Show(session, now);
  }
}

void PrintScriptFilesNode(const coordinator::JobStats& stats) {
  for (const coordinator::MemberStats& member : stats.members) {
    if (!stats.result || member.id != stats.result->member) continue;
    output::Print(STDOUT_FILENO,
                  output::kScriptFiles(member.pod).Line(output::StyleOfStdout()) + "\n");
  }
}

absl::StatusOr<std::unique_ptr<nodes::Listener>> OpenListener(const RunOptions& options,
                                                              Plan& plan) {
  if (!options.listen) return nullptr;
  auto listener = nodes::Listener::Open({.listen = *options.listen,
                                         .ports = options.ports,
                                         .file = plan.file,
                                         .folder = plan.folder,
                                         .worker = plan.pods.worker,
                                         .own_workers = plan.own_workers,
                                         .task = options.task,
                                         .has_first_weights = !plan.first_weights->empty()});
  if (listener.ok()) (*listener)->Configure(plan.pods);
  return listener;
}

}  // namespace

int Run(const RunOptions& options, const sigset_t& signals) {
  if (options.listen && options.task.rank > 0) {
    return nodes::Join({.key = options.task.step,
                        .workers = options.job.workers == 0 ? std::nullopt : options.job.workers,
                        .gpus_per_worker = options.gpus_per_worker,
                        .dataset_path = options.job.dataset_path,
                        .ports = options.ports,
                        .output = output::OutputModeNamed(options.output),
                        .task = options.task},
                       signals);
  }
  auto plan = MakePlan(options);
  if (!plan.ok()) return Fail(plan.status());
  files::RunRecorder recorder(plan->folder, plan->is_new);
  const auto abandon = [&recorder](const absl::Status& why) {
    recorder.Abandon();
    return Fail(why);
  };
  if (const absl::Status status = FixScriptSettings(options, *plan); !status.ok())
    return abandon(status);
  const absl::StatusOr<std::string> first_weights = FixFirstWeights(recorder, *plan);
  if (!first_weights.ok()) return abandon(first_weights.status());
  const absl::Status begun =
      recorder.Begin(FirstRecord(options, *plan), plan->file.job.metadata.name);
  if (!begun.ok()) return abandon(begun);
  const auto listener = OpenListener(options, *plan);
  if (!listener.ok()) return abandon(listener.status());
  const auto stop_file = nodes::MakeStopFile(plan->folder);
  plan->pods.variables["GRAPEVINE_STOP_FILE"] = stop_file->path();
  plan->pods.variables["GRAPEVINE_JOB_FOLDER"] = plan->folder.path();
  const auto scripts =
      output::MakeScriptOutput(plan->pods.scripted, output::OutputModeNamed(options.output));
  LocalOperator local({.metrics_address = options.metrics.empty() ? "127.0.0.1:0" : options.metrics,
                       .folder = plan->folder,
                       .run_name = recorder.record().name,
                       .first_weights = *first_weights,
                       .pods = plan->pods,
                       .listener = listener->get(),
                       .scripts = scripts.get()});
  const RealClock clock;
  const Time started = clock.Now();
  if (const absl::Status status = local.Start(JobObject(*plan)); !status.ok()) {
    return abandon(status);
  }
  if (!plan->own_workers) plan->file.job.spec.workers.replicas = 0;
  output::LogFile printed(plan->folder.output_file());
  printed.Append(fmt::format("--- started at {}\n", recorder.record().started));
  console::JobControls controls = local.Controls();
  controls.record = [&](const output::Message& message, const std::string& line) {
    printed.Append(line + "\n");
    if (message.kind == output::Kind::kWarning) recorder.NoteWarning(message.text);
  };
  console::RunSession session(plan->file.job, plan->fault_plan, std::move(controls), started);
  session.Add(started, output::kWebUi(local.Url(), local.UrlWithToken()));
  session.Add(started, output::Info("the run's name is " + recorder.record().name));
  if (plan->file.job.spec.scripted) session.Add(started, output::kScriptLogs(plan->folder.logs()));
  for (const output::Message& message : plan->messages) session.Add(started, message);
  console::Display display(plan->folder.logs(), local.UrlWithToken(),
                           *listener ? (*listener)->JoinCommand() : "", scripts.get(), &printed);
  local::StopSignals stop_signals(signals);
  Watch(local, session, display, {plan->folder, local.TokenText(), recorder},
        options.listen.has_value(), stop_signals, *stop_file);
  files::Outcome outcome = session.MakeOutcome(clock.Now());
  outcome.name = recorder.record().name;
  FolderDuties::Report(recorder.End(outcome), session, clock.Now());
  display.Close(session, clock.Now());
  SetStopping(*stop_file, false);  // the workers that are left must obey SIGTERM again
  if (session.over()) local.AwaitPages();
  local.Stop(outcome.result);
  output::Print(STDOUT_FILENO, console::Summary(outcome, plan->folder, output::StyleOfStdout()));
  printed.Append(console::Summary(outcome, plan->folder, output::Style::kPlain));
  if (*listener && plan->pods.scripted) PrintScriptFilesNode(outcome.stats);
  if (!options.report.empty()) {
    const absl::Status status = files::WriteReport(options.report, files::ReportJson(outcome));
    if (!status.ok()) return Fail(status);
  }
  slurm::WaitForRequeue(options.task, stop_signals, [](const output::Message& message) {
    const auto level = message.kind == output::Kind::kWarning ? LogLevel::kWarn : LogLevel::kInfo;
    WriteStandardError(StandardErrorLine(level, message.Line(output::StyleOfStdout())));
  });
  return session.ExitStatus();
}

}  // namespace grapevine::cli
