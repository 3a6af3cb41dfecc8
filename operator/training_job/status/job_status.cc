#include "operator/training_job/status/job_status.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <string_view>

#include "api/labels.h"
#include "api/meeting.h"
#include "base/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "operator/training_job/policy/checkpoint_policy.h"
#include "operator/training_job/policy/gang_admission.h"
#include "operator/training_job/policy/protocol_mismatch.h"
#include "operator/training_job/status/convergence.h"
#include "operator/training_job/status/health_reports.h"
#include "operator/training_job/status/learning.h"
#include "operator/training_job/status/pod_problems.h"
#include "operator/training_job/status/unconnected_scripts.h"
#include "operator/training_job/status/unhealthy_workers.h"

namespace grapevine::training_job {
namespace {

class Conditions {
 public:
  Conditions(const Observed& observed, Decision& decision)
      : observed_(observed), decision_(decision) {}

  void Set(const char* type, bool on, const std::string& reason, const std::string& message) {
    auto& conditions = decision_.status.conditions;
    const bool was = api::IsTrue(conditions, type);
    api::SetCondition(conditions,
                      {.type = type,
                       .status = on ? "True" : "False",
                       .reason = reason,
                       .message = message,
                       .observed_generation = observed_.job.metadata.generation},
                      observed_.wall);
    if (!on || was) return;
    const std::string_view name = type;
    const bool warning = name == api::kFailed || name == api::kDegraded || name == api::kDiverged ||
                         reason == api::kNotSaved;
    decision_.events.push_back({warning, type, message.empty() ? reason : message});
  }

 private:
  const Observed& observed_;
  Decision& decision_;
};

constexpr char kSuspendedReason[] = "Suspended";
constexpr char kResumingReason[] = "Resuming";

// True if the previous status says that the job was suspended and has not run since. The times of
// transitions cannot tell, since they are whole seconds.
bool IsResuming(const std::vector<api::Condition>& conditions) {
  const api::Condition* running = api::FindCondition(conditions, api::kRunning);
  return running != nullptr && running->status != "True" &&
         (running->reason == kSuspendedReason || running->reason == kResumingReason);
}

// What is known now, or else what an earlier leader wrote into the job's status.
CheckpointProblem CheckpointProblemOf(const Observed& observed) {
  if (const auto known = LastCheckpointProblem(observed)) return *known;
  const api::Condition* was =
      api::FindCondition(observed.job.status.conditions, api::kCheckpointFailing);
  if (was == nullptr || was->status != "True") return {};
  return {was->reason, was->message};
}

// There is one event for each kind of trouble, not for each failed try.
void SetSaving(const Observed& observed, const CheckpointProblem& trouble, Decision& decision) {
  const bool failing = !trouble.reason.empty();
  const api::Condition* was =
      api::FindCondition(observed.job.status.conditions, api::kCheckpointFailing);
  const bool failed = was != nullptr && was->status == "True";
  if (failing && (!failed || was->reason != trouble.reason)) {
    decision.events.push_back({true, api::kCheckpointFailing, trouble.message});
  } else if (!failing && failed) {
    decision.events.push_back({false, "CheckpointRecovered", "checkpoints are written again"});
  }
  api::SetCondition(decision.status.conditions,
                    {.type = api::kCheckpointFailing,
                     .status = failing ? "True" : "False",
                     .reason = failing ? trouble.reason : "NoneFailed",
                     .message = trouble.message,
                     .observed_generation = observed.job.metadata.generation},
                    observed.wall);
}

// The condition is removed when a script connects. Workers can have no other warning before that.
void SetUnconnected(const Observed& observed, bool over, Decision& decision) {
  constexpr char kReason[] = "NoScriptConnected";
  auto& conditions = decision.status.conditions;
  const auto is_set = [&](const api::Condition& each) { return each.reason == kReason; };
  const std::string warning = over ? "" : CheckUnconnectedScripts(observed).warning;
  if (warning.empty()) {
    std::erase_if(conditions, is_set);
    return;
  }
  if (std::ranges::none_of(conditions, is_set)) decision.events.push_back({true, kReason, warning});
  api::SetCondition(conditions,
                    {.type = api::kWorkerWarning,
                     .status = "True",
                     .reason = kReason,
                     .message = warning,
                     .observed_generation = observed.job.metadata.generation},
                    observed.wall);
}

// A new coordinator does not know the warnings yet: then the status keeps the old ones.
void SetWarnings(const Observed& observed, bool succeeded, Decision& decision) {
  auto& conditions = decision.status.conditions;
  std::string reason;
  std::vector<std::string> messages;
  for (const auto& [name, warning] : observed.coordinator.warnings) {
    if (messages.empty()) reason = name;
    messages.push_back(warning.message);
  }
  const api::Condition* was = api::FindCondition(conditions, api::kWorkerWarning);
  if (std::string old = was == nullptr ? "" : WithoutUnhealthyWorkers(was->message);
      messages.empty() && !old.empty()) {
    reason = was->reason;
    messages.push_back(std::move(old));
  }
  if (std::string failed = succeeded ? DescribeFailedSlots(observed) : ""; !failed.empty()) {
    if (messages.empty()) reason = "NeverTrained";
    messages.push_back(std::move(failed));
  }
  if (const auto unhealthy = WarnOfUnhealthyWorkers(decision.status.unhealthy_workers)) {
    if (messages.empty()) reason = unhealthy->reason;
    messages.push_back(unhealthy->message);
  }
  if (messages.empty()) {
    std::erase_if(conditions, [](const auto& each) { return each.type == api::kWorkerWarning; });
    return;
  }
  api::SetCondition(conditions,
                    {.type = api::kWorkerWarning,
                     .status = "True",
                     .reason = reason,
                     .message = fmt::format("{}", fmt::join(messages, "; ")),
                     .observed_generation = observed.job.metadata.generation},
                    observed.wall);
}

// There is one event for each reason.
void SetModelsApart(const Observed& observed, const std::optional<ConvergenceWarning>& apart,
                    Decision& decision) {
  auto& conditions = decision.status.conditions;
  if (!apart) {
    std::erase_if(conditions, [](const auto& each) { return each.type == api::kModelsApart; });
    return;
  }
  const api::Condition* was = api::FindCondition(conditions, api::kModelsApart);
  if (was == nullptr || was->reason != apart->reason) {
    decision.events.push_back({true, api::kModelsApart, apart->message});
  }
  api::SetCondition(conditions,
                    {.type = api::kModelsApart,
                     .status = "True",
                     .reason = apart->reason,
                     .message = apart->message,
                     .observed_generation = observed.job.metadata.generation},
                    observed.wall);
}

void SetDiverged(const Observed& observed, const std::optional<std::string>& message,
                 Decision& decision) {
  auto& conditions = decision.status.conditions;
  if (!message) {
    std::erase_if(conditions, [](const auto& each) { return each.type == api::kDiverged; });
    return;
  }
  Conditions(observed, decision).Set(api::kDiverged, true, api::kDiverged, *message);
}

// The reason why the job lacks workers, if that has a name of its own.
std::optional<std::string> Hindrance(const Observed& observed) {
  if (observed.gives_way_to) return kGivingWay;
  if (!MismatchedPods(observed).empty()) return kProtocolMismatch;
  return std::nullopt;
}

void FillConditions(const Observed& observed, const Standing& standing, Decision& decision) {
  const auto members = static_cast<int32_t>(standing.members);
  const api::TrainingJobSpec& spec = observed.job.spec;
  const int32_t wanted = spec.workers.min_replicas;
  const bool over = standing.ending.has_value();
  const bool enough = members >= wanted;
  const bool initialized =
      !observed.pods.empty() || api::IsTrue(observed.job.status.conditions, api::kInitialized);
  const std::string problems =
      observed.gives_way_to ? DescribeGivingWay(observed) : DescribePodProblems(observed);
  const std::optional<std::string> hindrance = Hindrance(observed);
  const std::string count = fmt::format("{}, {} needed{}{}", Counted(members, "ready worker"),
                                        wanted, problems.empty() ? "" : "; ", problems);
  const bool succeeded = over && standing.ending->succeeded;
  const std::optional<std::string> diverged = FindDivergence(observed, over);
  const std::optional<std::string> doubt = diverged ? diverged : JudgeLearning(observed);
  const char* doubt_reason = diverged ? api::kDiverged : api::kNotLearning;
  const std::string doubtful = doubt ? "; " + *doubt : "";
  const std::optional<ConvergenceWarning> apart = CheckConvergence(observed);
  std::string reason = over ? standing.ending->reason : "NotOver";
  if (succeeded && apart && reason != api::kNotSaved) reason = api::kModelsApart;
  if (succeeded && doubt) reason = doubt_reason;
  const std::string message =
      over ? standing.ending->message + (apart ? "; " + apart->message : "") + doubtful : "";
  // The order matters: a list of jobs shows the first condition that is true.
  Conditions conditions(observed, decision);
  conditions.Set(api::kFailed, over && !succeeded, reason, succeeded ? "" : message);
  conditions.Set(api::kSucceeded, succeeded, reason, succeeded ? message : "");
  const CheckpointProblem trouble = CheckpointProblemOf(observed);
  const bool lost = standing.suspended && !trouble.reason.empty();
  conditions.Set(api::kSuspended, standing.suspended,
                 lost                 ? api::kNotSaved
                 : standing.suspended ? kSuspendedReason
                                      : "Wanted",
                 lost ? "progress since the last checkpoint is lost: " + trouble.message : "");
  // A job that never had enough members is not degraded but starting, and so is a resumed one.
  const bool resuming = IsResuming(observed.job.status.conditions);
  const auto held = [&](const char* type) {
    return api::IsTrue(observed.job.status.conditions, type);
  };
  const bool started = !resuming && (observed.coordinator.samples > 0 || held(api::kRunning) ||
                                     held(api::kDegraded));
  const bool degraded = !over && !standing.suspended && started && !enough &&
                        !observed.coordinator.ending.finish_since;
  conditions.Set(api::kDegraded, degraded,
                 degraded ? hindrance.value_or("TooFewMembers") : "EnoughMembers",
                 degraded ? count : "");
  const bool running = !over && !standing.suspended && members > 0 &&
                       (enough || observed.coordinator.ending.finish_since.has_value());
  conditions.Set(api::kRunning, running,
                 running && doubt     ? doubt_reason
                 : running            ? "Training"
                 : over               ? "Ended"
                 : standing.suspended ? kSuspendedReason
                 : resuming           ? kResumingReason
                                      : "TooFewMembers",
                 over      ? ""
                 : running ? count + doubtful
                           : count);
  // No event: what hinders the pods has its own.
  const bool waiting = !over && !spec.suspend && !running && !degraded && !problems.empty();
  api::SetCondition(decision.status.conditions,
                    {.type = api::kWaiting,
                     .status = waiting ? "True" : "False",
                     .reason = waiting ? hindrance.value_or("PodsMissing") : "NothingHinders",
                     .message = waiting ? problems : "",
                     .observed_generation = observed.job.metadata.generation},
                    observed.wall);
  if (initialized && observed.job.spec.scripted) {
    decision.status.world_size = api::WorldSizeOf(observed.job);
  }
  conditions.Set(api::kInitialized, initialized, initialized ? "PodsMade" : "Waiting", "");
  SetSaving(observed, trouble, decision);
  SetUnconnected(observed, over, decision);
  SetWarnings(observed, succeeded, decision);
  SetModelsApart(observed, apart, decision);
  SetDiverged(observed, diverged, decision);
  const api::Condition* was = api::FindCondition(observed.job.status.conditions, api::kRunning);
  const bool told = was != nullptr && was->reason == api::kNotLearning;
  if (doubt && !diverged && (running || over) && !told) {
    decision.events.push_back({true, api::kNotLearning, *doubt});
  }
}

// Returns the active pods of all groups together.
int32_t CountActive(const Observed& observed, api::TrainingJobStatus& status) {
  std::map<std::string, int32_t> active;
  int32_t all = 0;
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.active()) continue;
    ++active[pod.group];
    ++all;
  }
  status.workers.active = active[""];
  for (api::WorkerGroupStatus& group : status.worker_groups) group.active = active[group.name];
  return all;
}

// Drops values that are not finite, since the status has decimal strings, and digits that nobody
// reads.
std::optional<double> Rounded(double value) {
  constexpr double kParts = 1e6;
  if (!std::isfinite(value)) return std::nullopt;
  return std::round(value * kParts) / kParts;
}

void RoundResult(api::ResultStatus& result) {
  for (std::optional<double>* value : {&result.loss, &result.accuracy}) {
    if (*value) *value = Rounded(**value);
  }
  std::erase_if(result.metrics, [](const auto& metric) { return !std::isfinite(metric.second); });
  for (auto& [name, value] : result.metrics) value = *Rounded(value);
}

// Reports a result that has become void: its script failed, or its pod was taken away, before it
// had saved its files.
void TellVoidResult(const Observed& observed, Decision& decision) {
  const auto& before = observed.job.status.result;
  const auto& now = decision.status.result;
  if (!before || before->pod.empty() || (now && now->pod == before->pod)) return;
  const auto pod = std::ranges::find(observed.pods, before->pod, &WorkerPod::name);
  const std::string cause = pod == observed.pods.end() ? "" : pod->cause;
  decision.events.push_back({true, "ResultVoid",
                             fmt::format("the script of {} reported the result but then did not "
                                         "end normally{}{}; another worker will report the result",
                                         before->pod, cause.empty() ? "" : ": ", cause)});
}

void FillProgress(const coordinator::Snapshot& coordinator, bool returning,
                  api::ProgressStatus& progress) {
  if (!coordinator.known || coordinator.samples_total == 0)
    return;  // the coordinator knows nothing yet
  // A new leader learns the rest of the progress from members when they come back.
  if (returning && coordinator.samples < progress.samples) return;
  progress.samples = coordinator.samples;
  progress.data_epoch = coordinator.data_epochs_done;
  progress.percent = static_cast<int32_t>(std::floor(100 * coordinator.fraction));
  progress.samples_per_second = std::round(coordinator.samples_per_second);
  progress.remaining_seconds = 0;
  if (coordinator.samples_per_second > 0) {
    progress.remaining_seconds =
        static_cast<int64_t>(static_cast<double>(coordinator.samples_total - coordinator.samples) /
                             coordinator.samples_per_second);
  }
}

}  // namespace

void CountPods(const Observed& observed, api::TrainingJobStatus& status) {
  const int32_t active = CountActive(observed, status);
  status.workers.members = std::min(status.workers.members, active);
}

bool IsOver(const api::TrainingJobStatus& status) {
  return api::IsTrue(status.conditions, api::kSucceeded) ||
         api::IsTrue(status.conditions, api::kFailed);
}

void FillStatus(const Observed& observed, const Standing& standing, Decision& decision) {
  api::TrainingJobStatus& status = decision.status;
  const api::TrainingJobSpec& spec = observed.job.spec;
  status.observed_generation = observed.job.metadata.generation;
  if (standing.suspended) {
    status.start_time.clear();
  } else if (status.start_time.empty()) {
    status.start_time = api::FormatWallTime(observed.wall);
  }
  if (standing.ending) status.completion_time = api::FormatWallTime(observed.wall);
  status.checkpoint_path = spec.path_is_chosen ? spec.checkpoint.path : "";
  status.workers.desired = spec.suspend ? 0 : spec.workers.replicas;
  status.worker_groups.clear();
  for (const api::WorkerGroup& group : spec.worker_groups) {
    status.worker_groups.push_back({group.name, spec.suspend ? 0 : group.replicas});
  }
  CountActive(observed, status);
  status.workers.members = static_cast<int32_t>(standing.members);
  status.workers.disrupted = standing.failures.disrupted;
  status.workers.restarts = standing.failures.restarts;
  status.workers.selector = fmt::format("{}={}", api::kJobNameLabel, observed.job.metadata.name);
  if (!spec.worker_groups.empty()) {
    status.workers.selector += fmt::format(",!{}", api::kWorkerGroupLabel);
  }
  status.graph.epoch = standing.epoch;
  status.graph.members = static_cast<int32_t>(standing.members);
  status.graph.edges = static_cast<int32_t>(standing.edges);
  status.unhealthy_workers = ListUnhealthyWorkers(observed, standing.ending.has_value());
  FillProgress(observed.coordinator, standing.returning, status.progress);
  if (AwaitsRollback(observed)) {
    status.progress.samples_per_second = 0;
    status.progress.remaining_seconds = 0;
  }
  if (observed.coordinator.exchange) status.exchange = observed.coordinator.exchange;
  status.bytes_sent = std::max(status.bytes_sent, observed.coordinator.bytes_sent);
  status.result = FinalResult(observed);
  if (status.result) RoundResult(*status.result);
  TellVoidResult(observed, decision);
  const int32_t restarts = standing.failures.restarts - observed.job.status.workers.restarts;
  if (restarts > 0) {
    decision.events.push_back(
        {true, "WorkerFailed",
         fmt::format(
             "{} failed, {} so far{}{}", Counted(restarts, "pod"), standing.failures.restarts,
             standing.failures.last.empty() ? "" : "; last failure: ", standing.failures.last)});
  }
  FillConditions(observed, standing, decision);
}

JobEvent FailAsInvalid(std::string violations, int64_t generation, api::WallTime now,
                       api::TrainingJobStatus& status) {
  status.observed_generation = generation;
  if (violations.size() > kMaxMessage) {
    violations.resize(kMaxMessage);
    violations.resize(violations.contains('\n') ? violations.rfind('\n') : kMaxMessage);
    violations += "\n...";
  }
  for (const char* type : {api::kFailed, api::kSucceeded, api::kSuspended, api::kDegraded,
                           api::kRunning, api::kWaiting}) {
    const bool failed = std::string_view(type) == api::kFailed;
    api::SetCondition(status.conditions,
                      {.type = type,
                       .status = failed ? "True" : "False",
                       .reason = "InvalidSpec",
                       .message = failed ? violations : "",
                       .observed_generation = generation},
                      now);
  }
  for (const char* type : {api::kInitialized, api::kCheckpointFailing}) {
    if (api::FindCondition(status.conditions, type) != nullptr) continue;
    api::SetCondition(status.conditions,
                      {.type = type,
                       .status = "False",
                       .reason = "InvalidSpec",
                       .observed_generation = generation},
                      now);
  }
  status.completion_time = api::FormatWallTime(now);
  status.workers.active = status.workers.members = 0;  // its pods are deleted
  for (api::WorkerGroupStatus& group : status.worker_groups) group.active = 0;
  return {.warning = true, .reason = "InvalidSpec", .note = std::move(violations)};
}

}  // namespace grapevine::training_job
