#include "operator/training_job/policy/completion.h"

#include <algorithm>
#include <chrono>
#include <vector>

#include "api/labels.h"
#include "api/worker_health.h"
#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/policy/checkpoint_policy.h"
#include "operator/training_job/policy/protocol_mismatch.h"
#include "operator/training_job/policy/stalls.h"
#include "operator/training_job/status/learning.h"
#include "operator/training_job/status/unconnected_scripts.h"

namespace grapevine::training_job {
namespace {

std::vector<const coordinator::RegistrantView*> Members(const Observed& observed) {
  std::vector<const coordinator::RegistrantView*> members;
  for (const coordinator::RegistrantView& view : observed.coordinator.registrants) {
    if (view.rules.member) members.push_back(&view);
  }
  return members;
}

bool DeadlineIsOver(const Observed& observed) {
  const auto limit = observed.job.spec.active_deadline_seconds;
  const auto start = api::ParseWallTime(observed.job.status.start_time);
  return limit && start && observed.wall - *start >= std::chrono::seconds(*limit);
}

const WorkerPod* FindPod(const Observed& observed, const std::string& name) {
  const auto found = std::ranges::find(observed.pods, name, &WorkerPod::name);
  return found == observed.pods.end() ? nullptr : &*found;
}

// A new leader does not know the samples if all members have ended already. Then the status tells.
bool AllIsTrained(const Observed& observed) {
  return observed.coordinator.samples_used_up ||
         (observed.coordinator.samples_total == 0 && observed.job.status.progress.percent == 100);
}

// The number of failed pods whose scripts had been told that training is over.
int32_t FailedScripts(const Observed& observed) {
  return static_cast<int32_t>(std::ranges::count_if(observed.pods, [&](const WorkerPod& pod) {
    return pod.state == WorkerPod::State::kFailed && !pod.disrupted &&
           observed.coordinator.ending.script_finalizers.contains(pod.name);
  }));
}

// Under `grapevine run`, a script's workers may all be on nodes without the head's default folder.
// No checkpoint is tried then, and the job has said so from its start.
bool NeedsFinalCheckpoint(const Observed& observed) {
  return observed.coordinator.saving.unwritten ||
         !observed.job.metadata.annotations.contains(api::kDefaultCheckpointPathAnnotation);
}

// Text to append to a job's last message if the final model is not saved; else empty.
std::string Unsaved(const Observed& observed, const api::ResultStatus& result) {
  if (!result.checkpoint.empty() || observed.job.spec.checkpoint.path.empty()) return "";
  const auto problem = LastCheckpointProblem(observed);
  constexpr char kRemedy[] =
      "; the operator has chosen this volume, so set checkpoint.path, or mount the volume "
      "read-only if it is not for checkpoints";
  return fmt::format("; the final model is not saved{}{}",
                     problem && !problem->message.empty() ? ": " + problem->message : "",
                     observed.job.spec.path_is_chosen ? kRemedy : "");
}

Ending WorkersFailAlike(const Failures& failures) {
  const std::string message =
      failures.failed_start.empty()
          ? fmt::format("{} failed right after starting, all with the same error; last failure: {}",
                        Counted(failures.restarts, "pod"), failures.last)
          : fmt::format("{}; last failure: {}", kFailedStart, failures.failed_start);
  return {false, "WorkersFailAlike", message};
}

// Picks another member after an error, since the cause may be the last one's disk.
MemberId NextFinalizer(const Observed& observed, const std::vector<MemberId>& connected) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  const MemberId writer = CheckpointWriter(coordinator, connected);
  const auto first = std::ranges::find(connected, writer) - connected.begin();
  return connected[static_cast<size_t>(first + coordinator.ending.finalize_errors) %
                   connected.size()];
}

// Asks again for a finalize if the answer is late, or the final checkpoint.
void FinalizeAnew(const Observed& observed, const std::vector<MemberId>& connected,
                  const std::string& path, coordinator::Directives& directives) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (observed.job.spec.scripted) {  // a script may take any time, as long as it is the chief
    if (coordinator.ending.finalize->member != coordinator.chief) {
      directives.finalize = {.member = coordinator.chief, .path = path};
    }
    return;
  }
  const bool disk_hangs = coordinator.saving.request.has_value();
  const coordinator::Pending& late =
      disk_hangs ? *coordinator.saving.request : *coordinator.ending.finalize;
  const Duration limit = disk_hangs ? kCheckpointLimit : EvaluationLimit(coordinator);
  if (observed.now - late.since < limit) return;
  // If there is nobody else, the same member is asked again. Each time counts as an error, so this
  // ends. If its disk hangs, it is not asked for a checkpoint again.
  const auto other = WhoInstead(late, limit, connected, observed.now);
  directives.finalize = {.member = other.value_or(late.member),
                         .path = disk_hangs && !other ? "" : path};
}

// Connected members, without those that leave with this decision.
std::vector<MemberId> Candidates(const coordinator::Snapshot& coordinator,
                                 const coordinator::Directives& directives) {
  std::vector<MemberId> connected = ConnectedMembers(coordinator);
  if (!directives.publish) return connected;
  for (const membership::Removal& removal : directives.publish->removed) {
    std::erase(connected, removal.id);
  }
  return connected;
}

// It may only have been slow, and could still write the files that the next chief writes.
bool ReplacedScriptRuns(const Observed& observed) {
  return observed.job.spec.scripted && std::ranges::any_of(observed.pods, [](const WorkerPod& pod) {
           return pod.ending_since.has_value();
         });
}

}  // namespace

std::optional<api::ResultStatus> FinalResult(const Observed& observed) {
  std::optional<api::ResultStatus> result;
  if (const auto& known = observed.coordinator.ending.final_result; known && known->error.empty()) {
    result = api::ResultStatus{.loss = known->loss,
                               .accuracy = known->accuracy,
                               .samples = known->samples,
                               .checkpoint = known->checkpoint,
                               .pod = known->pod,
                               .metrics = known->metrics};
  }
  if (!observed.job.spec.scripted) return result;
  // An earlier leader may have received it.
  if (!result) result = observed.job.status.result;
  const WorkerPod* pod = result ? FindPod(observed, result->pod) : nullptr;
  const bool counts = pod != nullptr && !pod->disrupted &&
                      (pod->active() || pod->state == WorkerPod::State::kSucceeded);
  return counts ? result : std::nullopt;
}

bool ScriptRunsOn(const Observed& observed) {
  if (!observed.job.spec.scripted) return false;
  const auto result = FinalResult(observed);
  return result && FindPod(observed, result->pod)->active();
}

bool StopRequested(const Observed& observed) {
  const auto& annotations = observed.job.metadata.annotations;
  auto it = annotations.find(api::kStopRequestedAnnotation);
  return it != annotations.end() && it->second == "true";
}

std::optional<Ending> JudgeEnding(const Observed& observed, const Failures& failures) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  if (coordinator.unfit) {
    return Ending{false, coordinator.unfit->reason,
                  fmt::format("pod {}: {}", coordinator.unfit->pod, coordinator.unfit->message)};
  }
  const bool script_runs_on = ScriptRunsOn(observed);
  if (const auto result = FinalResult(observed); result && !script_runs_on) {
    const std::string unsaved = Unsaved(observed, *result);
    // The last batches may have been done only after a script had been told of a stop.
    const bool interrupted = observed.job.spec.scripted &&
                             FindPod(observed, result->pod)->excuse != WorkerPod::Excuse::kNone;
    const bool complete = AllIsTrained(observed) && !interrupted;
    const std::string message =
        (complete ? "training is complete" : "stopped by the user") + unsaved;
    if (!unsaved.empty() && NeedsFinalCheckpoint(observed)) {
      return Ending{false, api::kNotSaved, message};
    }
    if (!complete) return Ending{false, "Stopped", message};
    if (HasEndedDiverged(observed)) return Ending{false, api::kDiverged, message};
    return Ending{true, unsaved.empty() ? "Completed" : api::kNotSaved, message};
  }
  if (coordinator.ending.finalize_errors >= kMostFinalizeErrors) {
    return Ending{false, "FinalizeFailed", coordinator.ending.final_result->error};
  }
  if (const int32_t failed = FailedScripts(observed); failed >= kMostFinalizeErrors) {
    return Ending{false, "FinalizeFailed",
                  fmt::format("{} failed after training had ended; last failure: {}",
                              Counted(failed, "script"), failures.last)};
  }
  if (const WorkerPod* ended = FindPod(observed, failures.ended_early);
      ended != nullptr && !coordinator.had_registrants) {
    return Ending{false, "ScriptEnded",
                  fmt::format("the script of pod {} ended without connecting to the job: {}",
                              ended->name, HowToConnect(observed.job.spec, *ended))};
  }
  if (!failures.ended_early.empty()) {
    return Ending{false, "ScriptEnded",
                  fmt::format("the script of pod {} ended without calling grapevine.finish(); call "
                              "it after the training loop, or, if the script uses Hugging Face's "
                              "Trainer, start it with python -m grapevine",
                              failures.ended_early)};
  }
  if (failures.too_many) {
    return Ending{false, "TooManyRestarts",
                  fmt::format("{} failed, maxRestarts is {}{}{}", Counted(failures.restarts, "pod"),
                              observed.job.spec.failure_policy.max_restarts,
                              failures.last.empty() ? "" : "; last failure: ", failures.last)};
  }
  if (failures.alike) return WorkersFailAlike(failures);
  if (DeadlineIsOver(observed)) {
    return Ending{false, "DeadlineExceeded",
                  fmt::format("the job ran longer than activeDeadlineSeconds ({})",
                              *observed.job.spec.active_deadline_seconds)};
  }
  if (const auto pod = StopsWithout(observed)) {
    return Ending{false, "Stopped",
                  fmt::format("stopped by the user, without waiting for the stalled pod {}", *pod)};
  }
  if (StopRequested(observed) && Members(observed).empty() && !script_runs_on &&
      !AwaitsRollback(observed)) {
    return Ending{false, "Stopped", "stopped by the user"};
  }
  if (!failures.failed_start.empty()) return WorkersFailAlike(failures);
  if (observed.job.metadata.annotations.contains(api::kEndIfStartFailsAnnotation) &&
      !coordinator.training_since &&
      std::ssize(MismatchedPods(observed)) >= std::max(1, api::AllReplicas(observed.job.spec))) {
    return Ending{false, kProtocolMismatch, DescribeMismatch(observed)};
  }
  return std::nullopt;
}

std::optional<Duration> WindUp(const Observed& observed, coordinator::Directives& directives) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  const std::vector<const coordinator::RegistrantView*> members = Members(observed);
  if (!coordinator.ending.finish_since) {
    directives.finish =
        !members.empty() && (coordinator.used_up_recorded || StopRequested(observed));
    if (directives.finish) return 0s;  // one member need not wait for anyone
    return std::nullopt;
  }
  const bool has_result = FinalResult(observed).has_value();
  if (members.empty() || (has_result && coordinator.ending.idle)) return std::nullopt;
  std::vector<MemberId> connected = Candidates(coordinator, directives);
  if (observed.job.spec.scripted) {  // another script would write while the chief may do so
    std::erase_if(connected, [&](MemberId id) { return id != coordinator.chief; });
  }
  if (connected.empty()) return 100ms;
  const std::vector<MemberId> writers = CheckpointWriters(coordinator, connected);
  connected = Healthiest(coordinator, writers.empty() ? connected : writers);
  const std::string path = writers.empty() ? "" : FinalCheckpointPath(observed);
  if (coordinator.ending.finalize) {
    FinalizeAnew(observed, connected, path, directives);
    return std::nullopt;
  }
  if (!coordinator.ending.idle) {
    const bool met = members.size() == 1 ||
                     std::ranges::all_of(members, [](const auto* m) { return m->settled; });
    const Duration waited = observed.now - std::max(*coordinator.ending.finish_since,
                                                    coordinator.ending.weights_moved_at);
    if (!met && waited < kFinishLimit) return kFinishLimit - waited;
    directives.settled = met;
    directives.idle = true;
  }
  if (has_result || ReplacedScriptRuns(observed)) return std::nullopt;
  directives.finalize = {.member = NextFinalizer(observed, connected), .path = path};
  return std::nullopt;
}

Duration EvaluationLimit(const coordinator::Snapshot& coordinator) {
  return std::max(kEvaluationLimit, 2 * coordinator.evaluation.took);
}

std::vector<MemberId> ConnectedMembers(const coordinator::Snapshot& coordinator) {
  std::vector<MemberId> ids;
  for (const coordinator::RegistrantView& view : coordinator.registrants) {
    if (view.rules.member && view.connected) ids.push_back(view.rules.id);
  }
  return ids;
}

std::optional<MemberId> WhoInstead(const coordinator::Pending& pending, Duration limit,
                                   const std::vector<MemberId>& connected, Time now) {
  if (now - pending.since < limit) return std::nullopt;
  auto next = std::ranges::upper_bound(connected, pending.member);
  const MemberId who = next == connected.end() ? connected.front() : *next;
  if (who == pending.member) return std::nullopt;
  return who;
}

}  // namespace grapevine::training_job
