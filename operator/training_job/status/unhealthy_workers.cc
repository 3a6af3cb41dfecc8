#include "operator/training_job/status/unhealthy_workers.h"

#include <algorithm>
#include <utility>

#include "base/text.h"
#include "fmt/format.h"
#include "operator/training_job/status/health_reports.h"

namespace grapevine::training_job {
namespace {

using api::UnhealthyWorker;

constexpr size_t kMostMessageBytes = 1024;  // the schema's limit
constexpr size_t kMostNamed = 3;            // in the condition

const UnhealthyWorker* FindEntry(const std::vector<UnhealthyWorker>& workers,
                                 const UnhealthyWorker& wanted) {
  const auto found = std::ranges::find_if(workers, [&](const UnhealthyWorker& each) {
    return each.member == wanted.member && each.reason == wanted.reason;
  });
  return found == workers.end() ? nullptr : &*found;
}

// If the pod is gone, an earlier entry of the member has its node.
std::string NodeOf(const Observed& observed, const UnhealthyWorker& worker) {
  for (const UnhealthyWorker& known : observed.job.status.unhealthy_workers) {
    if (known.member == worker.member && !known.node.empty()) return known.node;
  }
  const auto pod = std::ranges::find(observed.pods, worker.pod, &WorkerPod::name);
  return pod == observed.pods.end() ? "" : pod->node;
}

// The state of a worker that only an earlier leader has found suspect.
const char* StateAfterTakeover(const Observed& observed, const UnhealthyWorker& worker) {
  const coordinator::Snapshot& coordinator = observed.coordinator;
  const auto pod = std::ranges::find(observed.pods, worker.pod, &WorkerPod::name);
  if (pod == observed.pods.end() || !pod->active()) return api::kLeft;
  if (coordinator.taken_over_at &&
      observed.now - *coordinator.taken_over_at < kSuspectAfterTakeover) {
    return api::kSuspect;
  }
  const bool is_member = std::ranges::any_of(
      coordinator.registrants, [&](const auto& view) { return view.rules.id == worker.member; });
  return is_member ? api::kRecovered : api::kLeft;
}

// Drops the oldest entries, those of suspect workers last.
void Trim(std::vector<UnhealthyWorker>& workers) {
  while (workers.size() > api::kMostUnhealthyWorkers) {
    const auto closed = std::ranges::find_if(
        workers, [](const UnhealthyWorker& each) { return each.state != api::kSuspect; });
    workers.erase(closed == workers.end() ? workers.begin() : closed);
  }
}

}  // namespace

std::vector<UnhealthyWorker> ListUnhealthyWorkers(const Observed& observed, bool over) {
  const std::vector<UnhealthyWorker>& before = observed.job.status.unhealthy_workers;
  std::vector<UnhealthyWorker> workers;
  for (UnhealthyWorker worker : before) {
    if (FindEntry(observed.coordinator.unhealthy, worker) != nullptr) continue;
    if (worker.state == api::kSuspect) worker.state = StateAfterTakeover(observed, worker);
    workers.push_back(std::move(worker));
  }
  for (UnhealthyWorker worker : observed.coordinator.unhealthy) {
    const UnhealthyWorker* known = FindEntry(before, worker);
    if (known != nullptr && known->state == worker.state && !over) worker.message = known->message;
    worker.message.resize(Beginning(worker.message, kMostMessageBytes).size());
    worker.node = NodeOf(observed, worker);
    workers.push_back(std::move(worker));
  }
  Trim(workers);
  return workers;
}

std::optional<HealthWarning> WarnOfUnhealthyWorkers(std::vector<UnhealthyWorker> workers) {
  std::erase_if(workers, [](const UnhealthyWorker& each) { return each.state == api::kRecovered; });
  if (workers.empty()) return std::nullopt;
  // Suspect workers come first, and then the newest.
  std::ranges::reverse(workers);
  std::ranges::stable_partition(
      workers, [](const UnhealthyWorker& each) { return each.state == api::kSuspect; });
  HealthWarning warning{workers.front().reason, kUnhealthyWorkersHeading};
  for (size_t i = 0; i < std::min(workers.size(), kMostNamed); ++i) {
    warning.message += (i == 0 ? "" : "; ") + DescribeHealth(workers[i]);
  }
  if (workers.size() > kMostNamed) {
    warning.message +=
        fmt::format("; {} more in status.unhealthyWorkers", workers.size() - kMostNamed);
  }
  return warning;
}

}  // namespace grapevine::training_job
