#include "operator/training_job/policy/failure_policy.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <tuple>

#include "api/labels.h"
#include "api/leave_reason.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/replacement.h"

namespace grapevine::training_job {
namespace {

constexpr char kHiddenFailure[] = "exit code 0, but ";  // begins its cause

// When the pod ended. If that is unknown, because a kubelet refused the pod, when it was created.
std::optional<api::WallTime> EndOf(const WorkerPod& pod) {
  const auto finished = api::ParseWallTime(pod.finished);
  return finished ? finished : api::ParseWallTime(pod.created);
}

// Ended so soon after its start that it cannot have done anything.
bool EndedAtOnce(const WorkerPod& pod, Duration short_life) {
  const auto created = api::ParseWallTime(pod.created);
  const auto end = EndOf(pod);
  return created && end && *end - *created < short_life;
}

Duration ShortLife(const Observed& observed) {
  return observed.job.spec.scripted ? kShortLifeOfScript : kShortLife;
}

struct ShortLives {
  int in_a_row = 0;     // of a slot's last pods
  int refused = 0;      // of these
  int32_t before = -1;  // incarnation of the pod before them
  api::WallTime last{};
};

std::map<GroupSlot, Duration> Waits(const Observed& observed) {
  std::map<GroupSlot, ShortLives> slots;
  for (const WorkerPod& pod : observed.pods) {  // sorted by incarnation
    if (!pod.finished_by_itself()) continue;
    ShortLives& lives = slots[pod.group_slot()];
    if (EndedAtOnce(pod, ShortLife(observed))) {
      ++lives.in_a_row;
      lives.refused += pod.refused() ? 1 : 0;
    } else {
      lives = {.before = pod.incarnation};
    }
    // Older ones may be deleted. Their numbers tell how many there were.
    if (lives.refused >= kMostRefused) lives.in_a_row = pod.incarnation - lives.before;
    if (const auto end = EndOf(pod)) lives.last = *end;
  }
  std::map<GroupSlot, Duration> waits;
  for (const auto& [slot, lives] : slots) {
    if (lives.in_a_row < 2) continue;
    const Duration pause =
        std::min<Duration>(kLongestWait, 1s * (1 << std::min(lives.in_a_row - 2, 5)));
    // Another machine's clock may be ahead of this one's.
    const Duration since = std::max<Duration>(0s, observed.wall - lives.last);
    if (since < pause) waits[slot] = pause - since;
  }
  return waits;
}

// Numbers in a message may differ from one pod to the next.
std::string WithoutDigits(std::string text) {
  std::erase_if(text, [](char c) { return c >= '0' && c <= '9'; });
  return text;
}

// A bare exit code does not tell the cause.
bool SaysWhy(const WorkerPod& pod) { return pod.cause.contains(": "); }

bool FailureCounts(const Observed& observed, const WorkerPod& pod) {
  const std::vector<api::WorkerGroup>& groups = observed.job.spec.worker_groups;
  const auto group = std::ranges::find(groups, pod.group, &api::WorkerGroup::name);
  return !pod.disrupted && (group == groups.end() || !group->may_fail);
}

// Fills `alike` and `last` from the pods that failed.
void FindCause(const Observed& observed, Failures& failures) {
  const Duration short_life = ShortLife(observed);
  const WorkerPod* last = nullptr;
  bool works = false;  // some pod has run for kShortLife
  int failed = 0;
  bool restarted = false;  // some slot failed again
  failures.alike = true;
  for (const WorkerPod& pod : observed.pods) {
    const auto created = api::ParseWallTime(pod.created);
    works =
        works || (pod.active() && pod.ready && created && observed.wall - *created >= short_life);
    if (pod.state != WorkerPod::State::kFailed || !FailureCounts(observed, pod)) continue;
    ++failed;
    restarted = restarted || pod.incarnation > 0;
    failures.alike = failures.alike && SaysWhy(pod) && EndedAtOnce(pod, short_life) &&
                     (last == nullptr || WithoutDigits(pod.cause) == WithoutDigits(last->cause));
    if (last == nullptr ||
        std::tie(pod.finished, pod.version) >= std::tie(last->finished, last->version)) {
      last = &pod;
    }
  }
  failures.alike = failures.alike && restarted && !works && failed >= kAlike;
  if (last != nullptr && !last->cause.empty()) failures.last = last->name + ", " + last->cause;
}

// Goes only by exit codes, so a script behind a wrapper gets more tries.
std::string FindFailedStart(const Observed& observed) {
  if (!observed.job.metadata.annotations.contains(api::kEndIfStartFailsAnnotation) ||
      observed.coordinator.training_since) {
    return "";
  }
  std::set<GroupSlot> slots;
  std::set<GroupSlot> failed;
  bool failed_again = false;
  const WorkerPod* last = nullptr;
  for (const WorkerPod& pod : observed.pods) {
    slots.insert(pod.group_slot());
    if (pod.state != WorkerPod::State::kFailed || pod.disrupted) continue;
    if (pod.cause.starts_with(kHiddenFailure)) continue;
    if (!failed.insert(pod.group_slot()).second) failed_again = true;
    if (last == nullptr ||
        std::tie(pod.finished, pod.version) > std::tie(last->finished, last->version)) {
      last = &pod;
    }
  }
  const bool all = failed == slots && std::ssize(slots) >= api::AllReplicas(observed.job.spec);
  return failed_again && all ? last->name + ", " + last->cause : "";
}

// A script that ends this soon after a takeover may have told only the previous leader why.
constexpr Duration kUnderstood = 30s;

// If a script ended before this leader began, only the previous one knew whether it called leave().
bool EndedUnderThisLeader(const Observed& observed, const WorkerPod& pod) {
  if (!observed.coordinator.taken_over_at) return true;
  const auto end = EndOf(pod);
  const Duration led = observed.now - *observed.coordinator.taken_over_at;
  return end && observed.wall - *end < led - kUnderstood;
}

using Script = coordinator::EndState::Script;

// Null if the pod's script has not registered with this coordinator.
const Script* ScriptOf(const Observed& observed, const WorkerPod& pod) {
  const auto& scripts = observed.coordinator.ending.scripts;
  const auto script = scripts.find(pod.name);
  return script != scripts.end() && script->second.pod_uid == pod.uid ? &script->second : nullptr;
}

std::string FindEndedEarly(const Observed& observed) {
  if (!observed.job.spec.scripted || StopRequested(observed) || FinalResult(observed)) return "";
  for (const WorkerPod& pod : observed.pods) {
    if (pod.state != WorkerPod::State::kSucceeded || pod.disrupted ||
        pod.excuse != WorkerPod::Excuse::kNone) {
      continue;
    }
    const Script* script = ScriptOf(observed, pod);
    if (!(script && script->released) && EndedUnderThisLeader(observed, pod)) return pod.name;
  }
  return "";
}

bool HasResult(const Observed& observed, const WorkerPod& pod) {
  const auto& known = observed.coordinator.ending.final_result;
  const auto& written = observed.job.status.result;
  return known ? known->pod == pod.name : written && written->pod == pod.name;
}

bool WasMadeToExit(const Script& script) {
  return script.released && script.leave_reason != api::kScriptCalledLeave;
}

// How the script of a pod that exited with 0 has failed; empty if it has not, or that is unknown.
std::string HiddenFailure(const Observed& observed, const WorkerPod& pod) {
  const Script* script = ScriptOf(observed, pod);
  if (script == nullptr) {
    // Other scripts have connected, so the command is right.
    const bool failed = observed.coordinator.had_registrants &&
                        EndedUnderThisLeader(observed, pod) && !HasResult(observed, pod);
    return failed ? "its script ended before it connected to the job" : "";
  }
  if (WasMadeToExit(*script) && HasResult(observed, pod)) return "its script had to leave the job";
  // A script that exits by itself waits until its sidecar has sent Leave.
  if (script->released || script->leave_reason == api::kScriptEnded) return "";
  return script->leave_reason.value_or("its script was killed or has failed");
}

bool HasExcuse(const Observed& observed, const WorkerPod& pod) {
  const Script* script = ScriptOf(observed, pod);
  if (script == nullptr || pod.killed) return false;
  if (!HasResult(observed, pod)) return WasMadeToExit(*script);
  const coordinator::Snapshot& coordinator = observed.coordinator;
  return StopRequested(observed) && script->leave_reason == api::kScriptEnded &&
         (coordinator.ending.cut_short || !coordinator.samples_used_up);
}

// A sidecar that has outlived its pod's first process keeps its stream open, so this has a limit.
bool LeaveMayCome(const Observed& observed, const WorkerPod& pod) {
  constexpr Duration kLimit = 5s;
  const Script* script = ScriptOf(observed, pod);
  const auto end = api::ParseWallTime(pod.finished);
  if (script == nullptr || script->released || script->leave_reason || pod.killed || !end) {
    return false;
  }
  return std::chrono::abs(observed.wall - *end) < kLimit &&
         std::ranges::any_of(
             observed.coordinator.registrants,
             [&](const auto& view) { return view.connected && view.rules.pod == pod.name; });
}

// The pod may be gone, so its name tells its group: see PodName.
bool ReplacementCounts(const api::TrainingJob& job, const std::string& pod) {
  const std::string prefix = pod.substr(0, pod.rfind('-', pod.rfind('-') - 1));
  return prefix == job.metadata.name ||
         std::ranges::any_of(job.spec.worker_groups, [&](const api::WorkerGroup& group) {
           return !group.may_fail && prefix == job.metadata.name + "-" + group.name;
         });
}

// The pods that count as restarts, as far as they or their replacements are still known.
int32_t KnownRestarts(const Observed& observed) {
  std::set<std::string> pods;
  for (const WorkerPod& pod : observed.pods) {
    const bool failed = observed.job.spec.scripted ? pod.state == WorkerPod::State::kFailed
                                                   : pod.finished_by_itself();
    if (failed && FailureCounts(observed, pod)) pods.insert(pod.name);
  }
  const auto add = [&](const std::vector<api::UnhealthyWorker>& workers) {
    for (const api::UnhealthyWorker& worker : workers) {
      if (worker.state == api::kReplaced && ReplacementCounts(observed.job, worker.pod)) {
        pods.insert(worker.pod);
      }
    }
  };
  add(observed.job.status.unhealthy_workers);
  add(NewReplacements(observed));
  return static_cast<int32_t>(pods.size());
}

}  // namespace

void MarkScriptEnds(Observed& observed) {
  if (!observed.job.spec.scripted) return;
  for (WorkerPod& pod : observed.pods) {
    if (!pod.finished_by_itself() || pod.disrupted || pod.excuse != WorkerPod::Excuse::kNone) {
      continue;
    }
    if (LeaveMayCome(observed, pod)) {
      pod.state = WorkerPod::State::kRunning;
    } else if (pod.state == WorkerPod::State::kFailed) {
      if (!HasExcuse(observed, pod)) continue;
      pod.state = WorkerPod::State::kSucceeded;
      pod.excuse = WorkerPod::Excuse::kKnown;
      pod.cause.clear();
    } else if (const std::string failure = HiddenFailure(observed, pod); !failure.empty()) {
      pod.state = WorkerPod::State::kFailed;
      pod.cause = kHiddenFailure + failure;
    }
  }
}

Failures JudgeFailures(const Observed& observed) {
  const api::WorkersStatus& before = observed.job.status.workers;
  Failures failures{.restarts = before.restarts,
                    .disrupted = std::max(before.disrupted, observed.disrupted)};
  failures.ended_early = FindEndedEarly(observed);
  FindCause(observed, failures);
  for (const api::UnhealthyWorker& worker : NewReplacements(observed)) {
    if (!ReplacementCounts(observed.job, worker.pod)) continue;
    ++failures.restarts;
    failures.last = worker.pod + ", " + CauseOfReplacement(worker);
  }
  if (const auto all = Replacements(observed); failures.last.empty() && !all.empty()) {
    failures.last = all.back().pod + ", " + CauseOfReplacement(all.back());
  }
  if (ScriptRunsOn(observed)) return failures;
  if (!observed.coordinator.ending.finish_since) {
    failures.restarts = std::max(failures.restarts, KnownRestarts(observed));
    failures.waits = Waits(observed);
  }
  if (failures.restarts > 0) failures.failed_start = FindFailedStart(observed);
  failures.too_many = failures.restarts > observed.job.spec.failure_policy.max_restarts;
  return failures;
}

}  // namespace grapevine::training_job
