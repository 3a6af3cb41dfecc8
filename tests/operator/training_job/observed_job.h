#pragma once

#include <memory>
#include <string>
#include <vector>

#include "api/labels.h"
#include "operator/training_job/observed.h"

namespace grapevine::training_job {

// A job of so many workers of which nothing is there yet.
inline Observed JobOf(int replicas) {
  Observed observed;
  observed.job.metadata.name = "job";
  observed.job.metadata.uid = "u";
  observed.job.spec.workers.replicas = replicas;
  observed.coordinator.graph = std::make_shared<const graph::Graph>();
  observed.now = Time(1000s);
  observed.wall = api::WallTime(std::chrono::seconds(1'700'000'000));
  return observed;
}

// The first worker pod of such a job, as the API server shows it.
inline nlohmann::json PodObject(const nlohmann::json& status) {
  return {{"metadata",
           {{"name", "job-0-0"},
            {"uid", "p"},
            {"labels", {{api::kSlotLabel, "0"}, {api::kIncarnationLabel, "0"}}},
            {"ownerReferences", {{{"uid", "u"}, {"controller", true}}}}}},
          {"status", status}};
}

inline WorkerPod Pod(int slot, int incarnation,
                     WorkerPod::State state = WorkerPod::State::kRunning) {
  return {.name = "job-" + std::to_string(slot) + "-" + std::to_string(incarnation),
          .uid = "uid-" + std::to_string(slot) + "-" + std::to_string(incarnation),
          .slot = slot,
          .incarnation = incarnation,
          .state = state,
          .assigned = true,
          .ready = true,
          .created = "2024-01-01T00:00:00Z"};
}

// A job that trains, with these members.
inline Observed Training(const std::vector<MemberId>& members) {
  Observed observed = JobOf(static_cast<int>(members.size()));
  for (MemberId id : members) {
    coordinator::RegistrantView& view = observed.coordinator.registrants.emplace_back();
    view.rules.id = id;
    view.rules.pod = "job-" + std::to_string(id) + "-0";
    view.rules.member = view.connected = true;
  }
  observed.coordinator.training_since = observed.now;
  return observed;
}

}  // namespace grapevine::training_job
