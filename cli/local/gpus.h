#pragma once

#include <vector>

#include "absl/status/status.h"
#include "api/worker_group.h"
#include "base/child_process.h"
#include "cli/local/visible_gpus.h"
#include "nlohmann/json.hpp"

namespace grapevine::local {

// How many processes train in a pod, on a node with so many GPUs and cores: as many as its
// command tells torchrun, accelerate or TRL to start, or else one.
size_t ProcessesOf(const nlohmann::json& pod, size_t gpus, size_t cores);

// How many of a node's `gpus` a pod gets: one, or if it is `scripted`, as many as its limit of
// nvidia.com/gpu or the number of processes in its command. Never more than there are.
size_t GpusOf(const nlohmann::json& pod, bool scripted, size_t gpus);

// Replaces the limit of nvidia.com/gpu in a pod or a template. It stands for AMD's GPUs too.
void SetGpuLimit(int count, nlohmann::json& pod);

// InvalidArgument, with the cause, if such a pod would not use exactly `count` GPUs with that
// limit.
absl::Status CheckGpuLimit(int count, const nlohmann::json& pod, bool scripted, bool amd);

// Lets a pod see only its own of `gpus`, as a device plugin does in a cluster. Pods take them in
// the order of their slots, and start again with the first GPU when all are taken. The job's
// `groups` come before spec.workers, whose number may change. Does nothing if the pod sets a
// variable that selects GPUs itself.
void GiveGpus(const VisibleGpus& gpus, const std::vector<api::WorkerGroup>& groups, bool scripted,
              const nlohmann::json& pod, Command& command);

// Repeats that choice for a script, so that the package notices if a launcher replaces it.
void NameAssignedGpus(const VisibleGpus& gpus, const std::vector<api::WorkerGroup>& groups,
                      const nlohmann::json& pod, Command& command);

// Whether a script's pod has a GPU that another of the node's `workers` has too. These include the
// workers of `groups`.
bool SharesGpus(const VisibleGpus& gpus, const std::vector<api::WorkerGroup>& groups, int workers,
                const nlohmann::json& pod);

}  // namespace grapevine::local
