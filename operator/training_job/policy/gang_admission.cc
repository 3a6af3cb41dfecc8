#include "operator/training_job/policy/gang_admission.h"

#include <algorithm>

#include "fmt/format.h"
#include "operator/training_job/policy/checkpoint_policy.h"
#include "operator/training_job/policy/completion.h"
#include "operator/training_job/policy/protocol_mismatch.h"
#include "operator/training_job/status/job_status.h"
#include "operator/training_job/status/pod_problems.h"

namespace grapevine::training_job {
namespace {

bool WouldLoseTraining(const Observed& observed) {
  if (observed.coordinator.samples == 0 && observed.job.status.progress.samples == 0) return false;
  const auto& saving = observed.coordinator.saving;
  const bool hangs = saving.request && observed.now - saving.request->since >= kLastCheckpointLimit;
  // A worker that is cut off from the operator may still have the model, and cannot be asked to
  // save.
  const bool cut_off = observed.coordinator.unsaved_at && observed.coordinator.graph->size() == 0 &&
                       std::ranges::any_of(observed.pods, [](const WorkerPod& pod) {
                         return pod.active() && pod.state == WorkerPod::State::kRunning;
                       });
  return observed.job.spec.checkpoint.path.empty() || saving.unwritten || hangs || cut_off ||
         AwaitsRollback(observed);
}

}  // namespace

std::optional<GangDemand> GangDemandOf(const Observed& observed) {
  const api::TrainingJob& job = observed.job;
  if (job.spec.suspend || IsOver(job.status) || observed.coordinator.ending.finish_since ||
      StopRequested(observed) || ScriptRunsOn(observed)) {
    return std::nullopt;
  }
  GangDemand demand{.created = job.metadata.creation_timestamp,
                    .minimum = job.spec.workers.min_replicas};
  // Pods without a node hold a part of the quota too.
  const bool lacks_quota =
      std::ranges::count_if(observed.pods, &WorkerPod::active) < demand.minimum &&
      std::ranges::any_of(
          observed.refusals,
          [](const auto& refusal) { return refusal.second.reason == "QuotaExceeded"; });
  bool no_capacity = lacks_quota;
  bool lacks_nodes = false;
  int32_t unjudged = 0;  // pods that the scheduler has not tried yet
  for (const WorkerPod& pod : observed.pods) {
    if (pod.assigned && pod.state == WorkerPod::State::kTerminating) ++demand.leaving;
    if (!pod.active()) continue;
    if (pod.assigned || lacks_quota) {
      ++demand.held;
    } else if (pod.problem.reason == kUnschedulable || pod.problem.reason == kSchedulingGated) {
      no_capacity = true;
      lacks_nodes |= pod.problem.reason == kUnschedulable;
    } else {
      ++unjudged;
    }
  }
  // A job that has got nothing of its queue or quota only waits in line.
  demand.blocked =
      no_capacity && demand.held + unjudged < demand.minimum && (demand.held > 0 || lacks_nodes);
  demand.trains = demand.held >= demand.minimum &&
                  observed.coordinator.graph->size() >= static_cast<size_t>(demand.minimum);
  demand.can_give_way = demand.minimum > 1 && !WouldLoseTraining(observed);
  return demand;
}

std::string DescribeGivingWay(const Observed& observed) {
  if (!observed.gives_way_to) return "";
  // Who may read this job may have no right to know the jobs of other namespaces.
  const bool near = observed.gives_way_to->name_space == observed.job.metadata.name_space;
  return fmt::format(
      "the job releases its pods until {} trains: the cluster lacks capacity for both",
      near ? "job " + observed.gives_way_to->name : "a job of another namespace");
}

}  // namespace grapevine::training_job
