#include "operator/training_job/policy/failure_policy.h"

#include <algorithm>
#include <chrono>
#include <optional>

#include "operator/training_job/policy/completion.h"

namespace grapevine::training_job {
namespace {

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
bool SaysWhy(const WorkerPod& pod) { return pod.cause.find(": ") != std::string::npos; }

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
    if (last == nullptr || pod.finished >= last->finished) last = &pod;
  }
  failures.alike = failures.alike && restarted && !works && failed >= kAlike;
  if (last != nullptr && !last->cause.empty()) failures.last = last->name + ", " + last->cause;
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

std::string FindEndedEarly(const Observed& observed) {
  if (!observed.job.spec.scripted || StopRequested(observed) || FinalResult(observed)) return "";
  for (const WorkerPod& pod : observed.pods) {
    if (pod.state == WorkerPod::State::kSucceeded && !pod.disrupted &&
        !observed.coordinator.ending.scripts_released.contains(pod.name) &&
        EndedUnderThisLeader(observed, pod)) {
      return pod.name;
    }
  }
  return "";
}

}  // namespace

Failures JudgeFailures(const Observed& observed) {
  const api::WorkersStatus& before = observed.job.status.workers;
  Failures failures{.restarts = before.restarts,
                    .disrupted = std::max(before.disrupted, observed.disrupted)};
  const bool scripted = observed.job.spec.scripted;
  const auto ended = std::ranges::count_if(observed.pods, [&](const WorkerPod& pod) {
    const bool failed =
        scripted ? pod.state == WorkerPod::State::kFailed : pod.finished_by_itself();
    return failed && FailureCounts(observed, pod);
  });
  failures.ended_early = FindEndedEarly(observed);
  FindCause(observed, failures);
  if (observed.coordinator.ending.finish_since || ScriptRunsOn(observed)) return failures;
  failures.restarts = std::max(failures.restarts, static_cast<int32_t>(ended));
  failures.too_many = failures.restarts > observed.job.spec.failure_policy.max_restarts;
  failures.waits = Waits(observed);
  return failures;
}

}  // namespace grapevine::training_job
