#include "cli/run/failed_start.h"

#include <set>

#include "fmt/format.h"

namespace grapevine::cli {

using training_job::WorkerPod;

std::optional<api::Condition> FailedStart(const std::vector<WorkerPod>& pods, int replicas) {
  std::set<training_job::GroupSlot> slots;
  std::set<training_job::GroupSlot> failed;
  const WorkerPod* last = nullptr;
  for (const WorkerPod& pod : pods) {
    slots.insert(pod.group_slot());
    if (pod.state != WorkerPod::State::kFailed || pod.disrupted) continue;
    failed.insert(pod.group_slot());
    if (last == nullptr || pod.finished > last->finished) last = &pod;
  }
  if (last == nullptr || failed != slots || std::ssize(slots) < replicas) return std::nullopt;
  return api::Condition{
      .type = api::kFailed,
      .status = "True",
      .reason = "WorkersFailAlike",
      .message = fmt::format("all scripts failed before any worker was ready; last failure: {}, {}",
                             last->name, last->cause)};
}

}  // namespace grapevine::cli
