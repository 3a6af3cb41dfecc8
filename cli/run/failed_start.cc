#include "cli/run/failed_start.h"

#include <set>
#include <tuple>

#include "fmt/format.h"

namespace grapevine::cli {

using training_job::WorkerPod;

std::optional<api::Condition> FailedStart(const std::vector<WorkerPod>& pods, int replicas) {
  std::set<training_job::GroupSlot> slots;
  std::set<training_job::GroupSlot> failed;
  bool failed_again = false;
  const WorkerPod* last = nullptr;
  for (const WorkerPod& pod : pods) {
    slots.insert(pod.group_slot());
    if (pod.state != WorkerPod::State::kFailed || pod.disrupted) continue;
    if (!failed.insert(pod.group_slot()).second) failed_again = true;
    if (last == nullptr ||
        std::tie(pod.finished, pod.version) > std::tie(last->finished, last->version)) {
      last = &pod;
    }
  }
  if (!failed_again || failed != slots || std::ssize(slots) < replicas) return std::nullopt;
  return api::Condition{
      .type = api::kFailed,
      .status = "True",
      .reason = "WorkersFailAlike",
      .message = fmt::format("all scripts failed before any worker was ready; last failure: {}, {}",
                             last->name, last->cause)};
}

}  // namespace grapevine::cli
