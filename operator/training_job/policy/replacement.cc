#include "operator/training_job/policy/replacement.h"

#include <algorithm>

#include "base/text.h"
#include "fmt/format.h"

namespace grapevine::training_job {
namespace {

using api::UnhealthyWorker;

constexpr size_t kLongestMessage = 1024;  // in the job's status

bool IsReplacedIn(const std::vector<UnhealthyWorker>& workers, const std::string& pod) {
  return std::ranges::any_of(workers, [&](const UnhealthyWorker& each) {
    return each.pod == pod && each.state == api::kReplaced;
  });
}

// Null if the job has no such pod, or it is not active.
const WorkerPod* ActivePod(const Observed& observed, const std::string& name) {
  const auto pod = std::ranges::find(observed.pods, name, &WorkerPod::name);
  return pod != observed.pods.end() && pod->active() ? &*pod : nullptr;
}

}  // namespace

std::vector<UnhealthyWorker> Replacements(const Observed& observed) {
  std::vector<UnhealthyWorker> all;
  for (const auto* workers :
       {&observed.job.status.unhealthy_workers, &observed.coordinator.unhealthy}) {
    for (const UnhealthyWorker& worker : *workers) {
      if (worker.state != api::kReplaced || IsReplacedIn(all, worker.pod)) continue;
      all.push_back(worker);
      all.back().message = Beginning(worker.message, kLongestMessage);
      if (const WorkerPod* pod = ActivePod(observed, worker.pod)) all.back().node = pod->node;
    }
  }
  return all;
}

std::vector<UnhealthyWorker> NewReplacements(const Observed& observed) {
  std::vector<UnhealthyWorker> found = Replacements(observed);
  std::erase_if(found, [&](const UnhealthyWorker& worker) {
    return ActivePod(observed, worker.pod) == nullptr ||
           IsReplacedIn(observed.job.status.unhealthy_workers, worker.pod);
  });
  const size_t pending = std::min(PodsToReplace(observed).size(), api::kMostUnhealthyWorkers);
  found.resize(std::min(found.size(), api::kMostUnhealthyWorkers - pending));
  return found;
}

void RecordReplacements(const Observed& observed, api::TrainingJobStatus& status) {
  std::vector<UnhealthyWorker>& recorded = status.unhealthy_workers;
  for (const UnhealthyWorker& worker : Replacements(observed)) {
    if (ActivePod(observed, worker.pod) == nullptr || IsReplacedIn(recorded, worker.pod)) continue;
    if (recorded.size() >= api::kMostUnhealthyWorkers) {
      const auto oldest = std::ranges::find_if(recorded, [&](const UnhealthyWorker& each) {
        return each.state != api::kReplaced || ActivePod(observed, each.pod) == nullptr;
      });
      if (oldest == recorded.end()) return;  // until one of these pods is ended
      recorded.erase(oldest);
    }
    recorded.push_back(worker);
  }
}

std::vector<PodToDelete> PodsToReplace(const Observed& observed) {
  std::vector<PodToDelete> pods;
  for (const UnhealthyWorker& worker : Replacements(observed)) {
    const WorkerPod* pod = ActivePod(observed, worker.pod);
    if (pod == nullptr || !IsReplacedIn(observed.job.status.unhealthy_workers, pod->name)) continue;
    pods.push_back({.name = pod->name,
                    .uid = pod->uid,
                    .reason = CauseOfReplacement(worker),
                    .short_grace = true,
                    .keep_log = true});
  }
  return pods;
}

std::optional<Duration> DeleteOverduePods(const Observed& observed,
                                          std::vector<PodToDelete>& remove) {
  std::optional<Duration> next;
  for (const WorkerPod& pod : observed.pods) {
    if (!pod.ending_since) continue;
    const Duration left = kEndLimit - (observed.wall - *pod.ending_since);
    if (left > 0s) {
      next = std::min(next.value_or(left), left);
      continue;
    }
    remove.push_back({.name = pod.name,
                      .uid = pod.uid,
                      .reason = fmt::format("it has not ended {:.0f} s after its replacement",
                                            ToSeconds(kEndLimit)),
                      .short_grace = true});
  }
  return next;
}

std::string CauseOfReplacement(const UnhealthyWorker& worker) {
  return fmt::format("unhealthy ({}): {}", worker.reason, worker.message);
}

}  // namespace grapevine::training_job
