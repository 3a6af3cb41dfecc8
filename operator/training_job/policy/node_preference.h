#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "operator/training_job/decide.h"

// New pods prefer nodes on which no worker was replaced. Karpenter up to 1.4 adds no node for a pod
// with that preference. So a pod that stays unschedulable is created again without it. All
// functions are pure.
namespace grapevine::training_job {

// Longer than the default grace period of a pod that is making room.
inline constexpr Duration kPreferenceLimit = 45s;
// A new pod has to wait in Kueue's queue again, so an autoscaler gets the time to add a node.
inline constexpr Duration kPreferenceLimitInQueue = 600s;

// Updates Observed::unschedulable_since.
void NoteUnschedulable(const std::vector<WorkerPod>& pods, Time now,
                       std::map<GroupSlot, Time>& since);

// For the slot's next pod.
std::set<std::string> NodesToAvoid(const Observed& observed, const GroupSlot& slot);

// Adds the pods that are to be created again. Returns when to look again.
std::optional<Duration> DropNodePreferences(const Observed& observed,
                                            std::vector<PodToDelete>& remove);

}  // namespace grapevine::training_job
